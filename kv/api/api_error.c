/*
 * api_error.c - see api_error.h.
 */
#include "kv/api/api_error.h"

#include <stddef.h>

#include "base/err.h"
#include "base/mem.h"
#include "net/http/grpc.h"
#include "proto/refusal.h"

static const struct {
    int err;
    struct api_error answer;
} table[] = {
    {ERR_KEY_EMPTY, {GRPC_INVALID_ARGUMENT, "etcdserver: key is not provided"}},
    {ERR_KEY_NOT_FOUND, {GRPC_INVALID_ARGUMENT, "etcdserver: key not found"}},
    {ERR_VALUE_PROVIDED, {GRPC_INVALID_ARGUMENT, "etcdserver: value is provided"}},
    {ERR_LEASE_PROVIDED, {GRPC_INVALID_ARGUMENT, "etcdserver: lease is provided"}},
    {ERR_TOO_MANY_OPS, {GRPC_INVALID_ARGUMENT, "etcdserver: too many operations in txn request"}},
    {ERR_DUPLICATE_KEY, {GRPC_INVALID_ARGUMENT, "etcdserver: duplicate key given in txn request"}},
    {ERR_CLIENT_VERSION, {GRPC_INVALID_ARGUMENT, "etcdserver: invalid client api version"}},
    {ERR_SORT_OPTION, {GRPC_INVALID_ARGUMENT, "etcdserver: invalid sort option"}},
    {ERR_REQUEST_TOO_LARGE, {GRPC_INVALID_ARGUMENT, "etcdserver: request is too large"}},
    {ERR_LEASE_NOT_FOUND, {GRPC_NOT_FOUND, "etcdserver: requested lease not found"}},
    {ERR_LEASE_EXISTS, {GRPC_FAILED_PRECONDITION, "etcdserver: lease already exists"}},
    {ERR_LEASE_TTL, {GRPC_OUT_OF_RANGE, "etcdserver: too large lease TTL"}},
    {ERR_NO_SPACE_QUOTA, {GRPC_RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded"}},
    {ERR_TOO_MANY_REQUESTS, {GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests"}},
    {ERR_ANSWER_TOO_LARGE,
     {GRPC_RESOURCE_EXHAUSTED,
      "grpc: trying to send message larger than max: the response exceeds "
      "limits.response_bytes_max, or the node's free memory"}},
    {ERR_NOT_LEADER, {GRPC_FAILED_PRECONDITION, "etcdserver: not leader"}},
    {ERR_UNSUPPORTED, {GRPC_FAILED_PRECONDITION, "etcdserver: not capable"}},
    {ERR_MEMBER_UNKNOWN, {GRPC_NOT_FOUND, "etcdserver: member not found"}},
    {ERR_MEMBER_ADDRESS, {GRPC_FAILED_PRECONDITION, "etcdserver: Peer URLs already exists"}},
    {ERR_MEMBER_VOTES, {GRPC_FAILED_PRECONDITION, "etcdserver: can only promote a learner member"}},
    {ERR_MEMBER_BEHIND,
     {GRPC_FAILED_PRECONDITION,
      "etcdserver: can only promote a learner member which is in sync with leader"}},
    {ERR_TOO_MANY_LEARNERS,
     {GRPC_FAILED_PRECONDITION, "etcdserver: too many learner members in cluster"}},
    {ERR_TOO_FEW_STARTED,
     {GRPC_FAILED_PRECONDITION,
      "etcdserver: re-configuration failed due to not enough started members"}},
    {ERR_LAST_VOTER,
     {GRPC_FAILED_PRECONDITION,
      "etcdserver: re-configuration failed due to not enough started members"}},
    {ERR_ROOM, {GRPC_UNAVAILABLE, "etcdserver: unhealthy cluster"}},
    {ERR_LEARNER, {GRPC_FAILED_PRECONDITION, REFUSAL_LEARNER}},
    {ERR_TOO_MANY_MEMBERS,
     {GRPC_FAILED_PRECONDITION,
      "synod: a cluster has at most 7 voters and 16 members; remove one first"}},
    {ERR_COMPACTED, {GRPC_OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted"}},
    {ERR_FUTURE_REVISION,
     {GRPC_OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision"}},
    {ERR_NO_LEADER, {GRPC_UNAVAILABLE, REFUSAL_NO_LEADER}},
    {ERR_STOPPED, {GRPC_UNAVAILABLE, "etcdserver: server stopped"}},
    {ERR_FORMAT_OLD,
     {GRPC_FAILED_PRECONDITION,
      "synod: the request needs a newer format than the cluster runs; see 'synod cluster format'"}},
    {ERR_NOT_BEGUN,
     {GRPC_UNAVAILABLE,
      "synod: the cluster is not bootstrapped: if it is new, run 'synod cluster init' once all its "
      "members are running; the log of this node says what it waits for"}},
    {ERR_CONTESTED,
     {GRPC_UNAVAILABLE,
      "synod: the state of this node differs from that of another, and no majority has decided yet "
      "which of the two is right"}},
    {ERR_DISK_HANGS,
     {GRPC_UNAVAILABLE,
      "synod: the disk of this node hangs, so it has refused this request; try another node"}},
    {ERR_UNREADABLE, {GRPC_UNAVAILABLE, "synod: this node cannot read its data; try another node"}},
    {ERR_DISK_FULL,
     {GRPC_RESOURCE_EXHAUSTED,
      "synod: the disk of this node has too little free space to defragment; the data is intact; "
      "free 100 MB and twice storage.state_write_buffer_bytes there, then run 'synod defrag'"}},
    {ERR_TOO_LARGE,
     {GRPC_RESOURCE_EXHAUSTED, REFUSAL_LARGE_DELETE
      ", now or when their lease expires; nothing was changed; spread puts over more leases, or "
      "delete in parts, as with 'synod del KEY --prefix --in-parts'"}},
    {ERR_VIEW_LOST,
     {GRPC_UNAVAILABLE,
      "synod: this node aborted the call, because the client read too slowly or the node is "
      "installing a peer's state; try again"}},
    {ERR_TIMEOUT, {GRPC_UNAVAILABLE, REFUSAL_TIMEOUT}},
    {ERR_SESSION_EXPIRED,
     {GRPC_FAILED_PRECONDITION, REFUSAL_SESSION
      ": start a new one; whether the request was applied before is unknown"}},
    {ERR_USER_EMPTY, {GRPC_INVALID_ARGUMENT, REFUSAL_NO_USER}},
    {ERR_AUTH_TOKEN, {GRPC_UNAUTHENTICATED, REFUSAL_TOKEN}},
    {ERR_PERMISSION, {GRPC_PERMISSION_DENIED, REFUSAL_PERMISSION}},
    {ERR_AUTH_FAILED, {GRPC_INVALID_ARGUMENT, REFUSAL_LOGIN}},
    {ERR_AUTH_OFF, {GRPC_FAILED_PRECONDITION, REFUSAL_AUTH_OFF}},
    {ERR_AUTH_MANAGEMENT, {GRPC_INVALID_ARGUMENT, "etcdserver: invalid auth management"}},
    {ERR_ROOT_USER, {GRPC_FAILED_PRECONDITION, "etcdserver: root user does not exist"}},
    {ERR_ROOT_ROLE, {GRPC_FAILED_PRECONDITION, REFUSAL_ROOT_ROLE}},
    {ERR_USER_EXISTS, {GRPC_FAILED_PRECONDITION, "etcdserver: user name already exists"}},
    {ERR_USER_UNKNOWN, {GRPC_FAILED_PRECONDITION, "etcdserver: user name not found"}},
    {ERR_ROLE_EMPTY, {GRPC_INVALID_ARGUMENT, "etcdserver: role name is empty"}},
    {ERR_ROLE_EXISTS, {GRPC_FAILED_PRECONDITION, "etcdserver: role name already exists"}},
    {ERR_ROLE_UNKNOWN, {GRPC_FAILED_PRECONDITION, "etcdserver: role name not found"}},
    {ERR_ROLE_NOT_GRANTED,
     {GRPC_FAILED_PRECONDITION, "etcdserver: role is not granted to the user"}},
    {ERR_PERMISSION_EMPTY, {GRPC_INVALID_ARGUMENT, "etcdserver: permission not given"}},
    {ERR_PERMISSION_NOT_GRANTED,
     {GRPC_FAILED_PRECONDITION, "etcdserver: permission is not granted to the role"}},
    {ERR_AUTH_FULL,
     {GRPC_RESOURCE_EXHAUSTED,
      "synod: users, roles and permissions would take more than 1 MiB; delete some that "
      "'synod user list' or 'synod role list' shows"}},
    {ERR_NOT_FOUND, {GRPC_NOT_FOUND, "unknown service"}},
    {ERR_MALFORMED, {GRPC_INTERNAL, "grpc: error while decoding the request message"}},
    {ERR_LIMIT, {GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests"}},
    {ERR_BUSY, {GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests"}},
    {ERR_CORRUPT, {GRPC_DATA_LOSS, "etcdserver: corrupt cluster"}},
    {ERR_ALARM_CORRUPT, {GRPC_DATA_LOSS, "etcdserver: corrupt cluster"}},
    {ERR_DIVERGED, {GRPC_DATA_LOSS, "etcdserver: corrupt cluster"}},
};

struct api_error api_error_of(int err)
{
    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        if (table[i].err == err) {
            return table[i].answer;
        }
    }
    return (struct api_error){GRPC_UNKNOWN, err_text(err)};
}
