/*
 * time_used.h - how much time a child process has taken, apart from its waits for a CPU.
 *
 * A process that spins or blocks uses time, so a limit on that time ends every hang. One that is
 * only starved by a busy machine or a CPU quota uses none.
 */
#ifndef SYNOD_LAB_COMPARE_TIME_USED_H
#define SYNOD_LAB_COMPARE_TIME_USED_H

#include <stdint.h>
#include <sys/types.h>

enum { TIME_USED_SAMPLE_US = 200 * 1000 };

struct time_used {
    pid_t pid;
    uint64_t sampled_us; /* The time of the last sample. */
    uint64_t cpu_us;
    uint64_t blocked_us;
};

struct time_used time_used_start(pid_t pid, uint64_t now_us);

/* Returns the CPU time of the process plus the time for which it was seen blocked. Call this at
 * least once in TIME_USED_SAMPLE_US. Without /proc, the process counts as always blocked. */
uint64_t time_used_sample(struct time_used *t, uint64_t now_us);

#endif
