/*
 * commands.h - the commands of `synod`, in the order of its help. X(put) stands for cli_put.
 */
#ifndef SYNOD_TOOLS_CLI_COMMANDS_H
#define SYNOD_TOOLS_CLI_COMMANDS_H

#include "tools/cli/frame/command.h"

/* clang-format off */
#define CLI_COMMANDS(X) \
    X(put) X(get) X(ls) X(del) X(history) X(undo) X(revert) X(txn) X(watch) X(export) \
    X(import) X(compact) \
    X(lease_grant) X(lease_revoke) X(lease_ttl) X(lease_list) X(lease_keep_alive) X(lock) \
    X(elect) \
    X(cluster_up) X(cluster_down) X(cluster_status) X(cluster_start) X(cluster_stop) \
    X(cluster_restart) X(cluster_logs) X(cluster_init) X(cluster_engine) X(cluster_renew) \
    X(cluster_format) \
    X(serve) X(etcd) X(cert) X(status) X(why) X(top) X(log) X(alarm_list) X(alarm_disarm) \
    X(hash) X(defrag) X(release) \
    X(snapshot_save) X(snapshot_status) X(snapshot_restore) X(archive_run) X(archive_list) \
    X(archive_check) X(migrate) X(inspect) X(check) X(dump_log) X(dump_state) X(dump_leveldb) \
    X(repair_plan) X(repair_apply) \
    X(cluster_partition) X(cluster_isolate) X(cluster_cut) X(cluster_slow) X(cluster_pause) \
    X(cluster_heal) X(cluster_trace) \
    X(member_list) X(member_add) X(member_remove) X(member_replace) X(member_promote) \
    X(member_update) X(member_lead) X(members) \
    X(user_add) X(user_passwd) X(user_delete) X(user_get) X(user_list) X(user_grant_role) \
    X(user_revoke_role) X(role_add) X(role_delete) X(role_get) X(role_list) \
    X(role_grant_permission) X(role_revoke_permission) X(auth_enable) X(auth_disable) \
    X(auth_status) \
    X(help) X(version) X(completion)
/* clang-format on */

#define CLI_DECLARE(name) extern const struct cli_command cli_##name;
CLI_COMMANDS(CLI_DECLARE)

#endif
