/*
 * snapshot_sink.h - writes a snapshot to a file as it arrives, and checks it meanwhile.
 *
 * Threads write the file, read it back from the disk and check it, so the check ends soon after the
 * download. They bypass the page cache, where a node on this machine keeps its values.
 *
 * Blocking. Thread: the caller's.
 */
#ifndef SYNOD_TOOLS_OFFLINE_SNAPSHOT_SINK_H
#define SYNOD_TOOLS_OFFLINE_SNAPSHOT_SINK_H

#include "tools/offline/snapshot_file.h"

struct snapshot_sink;

/* Writes to `fd`, an empty file, which it borrows. The check opens the same file at `path`. */
struct snapshot_sink *snapshot_sink_new(int fd, const char *path);

/* Appends bytes, after which `remaining` more and the checksum are to come. If it returns false,
 * errno says why, and the sink is only to be freed. */
MUST_USE bool snapshot_sink_add(struct snapshot_sink *s, struct bytes part, uint64_t remaining);

/* Whether the sink can complete a file that ends in a CRC (SnapshotRequest.synod_crc). */
bool snapshot_sink_takes_crc(const struct snapshot_sink *s);

/* Writes the rest and waits for the check, but does not sync. It fails like snapshot_sink_add. */
MUST_USE bool snapshot_sink_finish(struct snapshot_sink *s);

/* After snapshot_sink_finish: whether the check has found a sound file. Then ret_file has no
 * stream. If not, snapshot_file_check must judge, because it may be a file of etcd. */
bool snapshot_sink_checked(const struct snapshot_sink *s, struct snapshot_file *ret_file);

void snapshot_sink_free(struct snapshot_sink *s); /* NULL is legal */

#endif
