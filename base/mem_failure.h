/*
 * mem_failure.h - lets a program choose how it ends when an allocation of mem.h fails.
 */
#ifndef SYNOD_BASE_MEM_FAILURE_H
#define SYNOD_BASE_MEM_FAILURE_H

/* `end` runs after the error message, and must not allocate. If it returns, the process aborts.
 * Only a main or a forked child may call this, before it starts a thread. */
void mem_on_failure(void (*end)(void));

#endif
