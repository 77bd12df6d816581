/*
 * version.h - the versions this program tells.
 */
#ifndef SYNOD_BASE_VERSION_H
#define SYNOD_BASE_VERSION_H

#define SYNOD_VERSION "3.0.0"

/* The release of etcd whose API is served: Maintenance.Status and /version say it. Clients choose
 * their calls by it; Kubernetes wants three numbers and nothing behind them. */
#define SYNOD_API_VERSION "3.7.0"

/* The formats that this program knows (docs/guide/upgrades.md). A format is all that nodes write to
 * their disks and say to each other. A cluster runs one; CONTRIBUTING.md says how to make the
 * next. */
#define FORMAT_FIRST 4
#define FORMAT_NEWEST 7
#define FORMAT_VALUE_FILES 5 /* From this format on, large values go into value files. */
#define FORMAT_DATED_SESSIONS 6 /* From this format on, a command may have TAG_DATED. */
#define FORMAT_RESERVED_PROMISES 7 /* From this format on, a block of ballots counts as promised. */

/* How a program refuses a newer format. It takes the cluster's number, and the program's. */
#define FORMAT_LACKED                                                                              \
    "the cluster runs format %u, and this program supports formats up to %u; the data is intact: " \
    "start this node with a newer synod"

/* The same for the layout of one file or row, which has a version of its own. */
#define VERSION_LACKED "version %u, and this program reads version %u"

#endif
