/*
 * swarm_internal.h - what the files of the swarm share.
 *
 *     swarm.c          cluster, time-outs, limits, workload, speeds; when which fault happens
 *     swarm_faults.c   what the faults are
 *     swarm_damage.c   the atlas: who may lose what on disk; the first moments and the last ones
 *     swarm_change.c   changes of the configuration and snapshots, and faults at their moment
 *     swarm_member.c   changes of the members
 *     swarm_memory.c   nodes whose memory is nearly full
 *     swarm_disk.c     disks that fill up; files that are unreadable or gone
 *
 * Each domain draws from a generator of its own, so that one more draw in one changes nothing in
 * the others.
 */
#ifndef SYNOD_LAB_SCENARIO_SWARM_INTERNAL_H
#define SYNOD_LAB_SCENARIO_SWARM_INTERNAL_H

#include "base/rng.h"
#include "lab/scenario/swarm.h"

enum { FAULTS_MAX = 64 };

enum swarm_domain {
    DOMAIN_CLUSTER,
    DOMAIN_TIMEOUTS,
    DOMAIN_LIMITS,
    DOMAIN_WORKLOAD,
    DOMAIN_SPEEDS,
    DOMAIN_CLOCKS,
    DOMAIN_TAKE_OVERS,
    DOMAIN_ATLAS,
    DOMAIN_BEGINNING,
    DOMAIN_CHOICE, /* of faults */
    DOMAIN_END,
    DOMAIN_FAULTS, /* and on: one for each kind of fault */
    DOMAIN_CHANGES = DOMAIN_FAULTS + FAULTS_MAX,
    DOMAIN_SNAPSHOTS,
    DOMAIN_MEMBERS,
    DOMAIN_COORDINATION,
    DOMAIN_USERS,
    DOMAIN_UPGRADES,
    DOMAIN_LINKS,
    DOMAIN_BURSTS,
    DOMAIN_ROT,
    DOMAIN_GRPC,
    DOMAIN_STRAGGLER,
    DOMAIN_TURNS,
    DOMAIN_MEMORY,
    DOMAIN_SPACE,
    DOMAIN_FILES,
    DOMAIN_PREFERRED,
    DOMAIN_STOPS,
    DOMAIN_LONG_LEAD,
    DOMAIN_SLOW_ELECTION,
    DOMAIN_BLACKHOLE,
    DOMAIN_THIN_LINKS,
};

struct swarm {
    struct scenario *s;
    struct swarm_options options;
    struct rng rng; /* of the domain that draws now */
    uint64_t election_us;
    uint64_t begin_us; /* faults happen from here */
    uint64_t end_us;   /* to here, on a line that lacks the reserved time */
    /* An old image is put back in here, and nothing else happens; 0, 0: there is none. */
    uint64_t reserved_at_us;
    uint64_t reserved_us;
    uint32_t budget; /* steps that faults may still make */
    bool victim[SCENARIO_NODES_MAX +
                1]; /* its disk is damaged some time: it may stay out for ever */
};

/* From here on the draws are of this domain. */
void swarm_domain(struct swarm *w, uint32_t domain);

uint64_t swarm_draw(struct swarm *w, uint64_t least, uint64_t most);
uint64_t swarm_magnitude(struct swarm *w, uint64_t least, uint64_t most); /* each is as likely */
bool swarm_chance(struct swarm *w, uint32_t percent);
uint32_t swarm_node(struct swarm *w);
void swarm_shuffle(struct swarm *w, uint32_t order[SCENARIO_NODES_MAX]); /* the nodes */

/* Adds a step of a fault; at_us is on the line of faults. It ends before the reserved time and the
 * end of the run. Dropped when there are too many. */
void swarm_emit(struct swarm *w, struct scenario_step step);

/* Adds a step as it is. */
void swarm_add(struct swarm *w, struct scenario_step step);

/* Whether the seed has no faults so far. Such a seed stays so. */
bool swarm_is_calm(const struct swarm *w);

/* The kinds of fault, and the steps of one that begins at at_us. */
uint32_t swarm_faults_count(void);
uint32_t swarm_fault_nodes(uint32_t fault); /* without so many nodes it is none */
void swarm_fault(struct swarm *w, uint32_t fault, uint64_t at_us);

/* Chooses victims and reserves time. Comes before the faults. */
void swarm_atlas(struct swarm *w);
/* What breaks while the cluster begins; often nothing. */
void swarm_beginning(struct swarm *w);
/* Changes of the configuration; often none. Comes after the atlas. */
void swarm_changes(struct swarm *w);
/* Sometimes slows the node of the highest priority. Comes after the changes and the faults. */
void swarm_slow_preferred(struct swarm *w);
/* Changes of the members; often none. Comes after the atlas. */
void swarm_members(struct swarm *w);
/* Other programs, and raises of the format; seldom any. Comes after the users. */
void swarm_upgrades(struct swarm *w);
/* Sometimes makes the clients call through the API. Comes after the users. */
void swarm_grpc(struct swarm *w);
/* The time of a message and a write: a change takes a few of these. */
uint64_t swarm_moment(const struct swarm *w);
/* A fault while the stop-sign is on its way, or when a node is at either end of the write of C2. */
void swarm_aim(struct swarm *w, uint64_t at_us);

/* Short logs, nodes that fall behind them, and faults of their snapshots; often none. */
void swarm_snapshots(struct swarm *w);
/* Makes the logs short, and snapshots travel in many chunks. */
void swarm_shorten_logs(struct swarm *w);
/* A fault at the sender or the receiver of a chunk, or around the switch to the snapshot. */
void swarm_aim_at_snapshot(struct swarm *w, uint64_t at_us);
/* Sometimes gives the nodes a memory plan. Comes after the snapshots and the API. */
void swarm_memory(struct swarm *w);
/* Sometimes gives the disks a size, and fills them. Comes after all that set limits. */
void swarm_space(struct swarm *w);
/* Sometimes stops nodes gracefully, unless the seed is calm. Comes after the other faults. */
void swarm_stops(struct swarm *w);
/* Sometimes lets the connections to one node carry nothing. Comes after the other faults. */
void swarm_blackhole(struct swarm *w);
/* Sometimes hides files from running nodes. It may prolong the run, so it follows all faults. */
void swarm_files(struct swarm *w);
/* Sometimes prolongs the run by an election that fails on slow disks. Comes after the files. */
void swarm_slow_election(struct swarm *w);
/* Sometimes prolongs the run by a long lead of a node that has failed. Comes after the files. */
void swarm_long_lead(struct swarm *w);
/* What stays broken outside of the core: the last steps. */
void swarm_end_liveness(struct swarm *w);

/* Draws a whole scenario, in place of all the other domains. */
void swarm_thin_links(struct swarm *w);

/* Latent damage on several nodes, if no disk is lost otherwise. */
void swarm_rot(struct swarm *w);

#endif
