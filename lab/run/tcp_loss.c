/*
 * tcp_loss.c - see tcp_loss.h.
 */
#include "lab/run/tcp_loss.h"

#include "base/mem.h"

static bool is_lost(struct rng *rng, struct tcp_packet packet)
{
    return packet.loss_permyriad != 0 && rng_chance(rng, packet.loss_permyriad, 10000);
}

struct tcp_fate tcp_send(struct tcp_sender *sender, struct rng *rng, struct tcp_packet packet)
{
    if (packet.left_us < sender->silent_until_us) {
        return (struct tcp_fate) {0};
    }
    uint64_t tail_wait_us = sender->tail_until_us - u64_min(sender->tail_until_us, packet.left_us);
    if (!is_lost(rng, packet)) {
        sender->tail_until_us = 0;
        return (struct tcp_fate) {.saved_us = u64_min(tail_wait_us, TCP_TIMEOUT_US)};
    }
    if (tail_wait_us > 0) {
        return (struct tcp_fate) {.losses = 1}; /* It is repaired with the packet before it. */
    }
    struct tcp_fate fate = {.losses = 1,
                            .delay_us = packet.round_trip_us,
                            .retry_us = packet.round_trip_us};
    for (uint32_t timeouts = 0; !fate.breaks && is_lost(rng, packet); timeouts++) {
        fate.losses++;
        fate.breaks = timeouts == TCP_TIMEOUTS_MAX;
        fate.delay_us += (uint64_t) TCP_TIMEOUT_US << timeouts;
    }
    fate.is_tail = fate.losses == 1;
    if (fate.is_tail) {
        fate.delay_us += TCP_TIMEOUT_US;
        sender->tail_until_us = packet.left_us + TCP_TIMEOUT_US;
    } else {
        sender->silent_until_us = packet.left_us + fate.delay_us;
    }
    return fate;
}

uint64_t tcp_loss_ends(struct tcp_sender *sender, struct tcp_fate *fate, uint64_t left_us,
                       uint64_t now_us)
{
    if (fate->losses < 2) {
        return 0; /* No retransmission was lost. */
    }
    uint64_t next_us = fate->retry_us;
    for (uint64_t wait_us = TCP_TIMEOUT_US; left_us + next_us < now_us; wait_us *= 2) {
        next_us += wait_us;
    }
    if (next_us > fate->delay_us) {
        return 0;
    }
    const uint64_t saved_us = fate->delay_us - next_us;
    fate->delay_us = next_us;
    fate->breaks = false;
    sender->silent_until_us = u64_min(sender->silent_until_us, left_us + next_us);
    return saved_us;
}
