/*
 * etcd_import.h - turns the DIR/member that `etcdutl snapshot restore` has written into a node.
 *
 * Everything happens inside that folder, so removing it discards a half-done import, too:
 *
 *  1. The file `importing` says that any files of Synod there are unfinished.
 *  2. A restore makes the node's files beside etcd's snap/ and wal/.
 *  3. Moving snap/ to etcd/member/ commits the import. After a crash before that, it starts over.
 *  4. The guard (layout.h) takes the place of snap/, wal/ follows, and `importing` is deleted.
 *     If --wal-dir names wal/, that folder holds the node's log and stays (etcd_wal_dir.h).
 */
#ifndef SYNOD_TOOLS_CLI_NODE_ETCD_IMPORT_H
#define SYNOD_TOOLS_CLI_NODE_ETCD_IMPORT_H

struct cli;
struct etcd_input;

/* Imports the folder, finishes its import, or refuses it. A folder without files of etcd stays as
 * it is. Returns an exit code. */
int etcd_import_run(struct cli *cli, struct etcd_input *in, const char *member);

#endif
