/*
 * stderr_queue.h - a thread that writes the lines of base/diag.h, so that a stalled reader of
 * stderr (a container runtime, journald, a terminal) cannot freeze the node.
 *
 * While the reader keeps up, a line is written before its DIAG_x returns, so a crash loses none.
 * Once a line takes too long, nobody waits any more until the queue is empty again. Lines that do
 * not fit into the queue are dropped, and a later line says how many. The line of diag_fatal
 * has room of its own and stays the last, although other threads run on while it is written.
 */
#ifndef SYNOD_KV_SERVER_STDERR_QUEUE_H
#define SYNOD_KV_SERVER_STDERR_QUEUE_H

#include <stdint.h>

/* Call it before other threads start. The thread lives as long as the process, whose exit waits a
 * second at most for the last lines. If there is no thread to be had, lines are written directly.
 */
void stderr_queue_start(void);

/* Returns how many lines have been dropped since the start. */
uint64_t stderr_queue_dropped(void);

#endif
