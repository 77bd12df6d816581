/*
 * config_keys.h - the one table of what can be configured; struct config, the parser, the ranges,
 * the help and the tests are made of it. A new key is a new line here.
 *
 *     N(section, key, type, min, max, default, help)     a number; type is an enum config_type
 *     B(section, key, default, help)                     true or false
 *     T(section, key, default, help)                     text
 *
 * Durations are in milliseconds, sizes in bytes. What becomes a uint32_t or an int32_t elsewhere
 * has that as its maximum.
 */
#ifndef SYNOD_KV_CONFIG_CONFIG_KEYS_H
#define SYNOD_KV_CONFIG_CONFIG_KEYS_H

#include "consensus/consensus_defaults.h"
#include "kv/disk/store_defaults.h"
#include "kv/replica/replica_defaults.h"

#define CONFIG_KIB UINT64_C(1024)
#define CONFIG_MIB (1024 * CONFIG_KIB)
#define CONFIG_GIB (1024 * CONFIG_MIB)

/* A default has a name if other code needs it too. Those of lower layers are in their headers. */
#define DEFAULT_ENGINE "raft"
#define DEFAULT_FIRST_REVISION 1
#define DEFAULT_DATA_ROOT "synod-data"
#define DEFAULT_REQUEST_TIMEOUT_MS 6000
#define DEFAULT_PEER_QUEUE_BYTES (64 * CONFIG_MIB)

#define CONFIG_CLUSTER_KEYS(N, B, T)                                                               \
    T(cluster, name, "synod", "name of the cluster; the same on all nodes")                        \
    T(cluster, engine, DEFAULT_ENGINE, "engine of a new cluster: paxos, multipaxos or raft")       \
    N(cluster, first_revision, CONFIG_COUNT, 1, FIRST_REVISION_MAX, DEFAULT_FIRST_REVISION,        \
      "revision of a new cluster; older ones count as compacted")

#define CONFIG_NODE_KEYS(N, B, T)                                                                  \
    N(node, id, CONFIG_COUNT, 0, NODE_ID_MAX, 0, "member this node is; 0: given by --node")        \
    T(node, data_dir, DEFAULT_DATA_ROOT "/{cluster}/{name}",                                       \
      "directory of the node; {cluster}, {name} and {id} are replaced")                            \
    T(node, listen_peer, "", "host:port to listen on for peers; empty: the member's own")          \
    T(node, listen_client, "",                                                                     \
      "list of host:port or http, https, unix or unixs URLs; empty: the member's own address")     \
    T(node, listen_metrics, "", "such a list that serves only probes and metrics; empty: none")    \
    T(node, heal, "auto", "with damaged data: auto gets it anew from the cluster, ask stops")      \
    T(node, log_level, "info", "error, warn, info, or debug: also calls that fail")                \
    T(node, log_format, "text", "text, or json: one object a line")                                \
    T(node, trace, "", "file for trace events, placeholders as in data_dir; empty: none")

#define CONFIG_TLS_KEYS(N, B, T)                                                                   \
    T(tls, cert, "",                                                                               \
      "the node's certificate for clients, placeholders as in data_dir; empty: no TLS")            \
    T(tls, key, "", "its private key")                                                             \
    T(tls, ca, "", "authorities that sign certificates of clients; empty: clients show none")      \
    T(tls, client_certs, "auto", "required or optional; auto: required if there is a tls.ca")      \
    B(tls, cert_users, true, "a client's certificate logs it in as the user of its common name")   \
    T(tls, min_version, "1.2", "oldest TLS that clients may speak: 1.2 or 1.3")                    \
    T(tls, max_version, "1.3", "newest TLS that clients may speak; peers always speak 1.3")        \
    T(tls, cipher_suites, "", "list of the suites for TLS 1.2, by IANA's names; empty: all")       \
    T(tls, peer_cert, "", "the node's certificate for peers; empty: it shows only its own key")    \
    T(tls, peer_key, "", "its private key")                                                        \
    T(tls, peer_ca, "", "authorities of which peers must show a certificate; empty: none")         \
    T(tls, peer_names, "", "list of the common names that it may have; empty: any")                \
    T(tls, peer_hosts, "", "list of hosts, of which it must name one; empty: any")

#define CONFIG_TIMING_KEYS(N, B, T)                                                                \
    N(timing, election_ms, CONFIG_DURATION, 10, 50000, DEFAULT_ELECTION_MS,                        \
      "a node that hears no leader for this long starts an election")                              \
    N(timing, election_spread_ms, CONFIG_DURATION, 0, 50000, 0,                                    \
      "it waits up to this much longer, at random; 0: up to election_ms")                          \
    N(timing, candidate_ms, CONFIG_DURATION, 0, 50000, 0,                                          \
      "a candidate that has not won tries again after this; 0: about election_ms")                 \
    N(timing, candidate_spread_ms, CONFIG_DURATION, 0, 50000, 0,                                   \
      "it waits up to this much longer, at random; 0: up to candidate_ms")                         \
    N(timing, heartbeat_ms, CONFIG_DURATION, 0, 25000, 0,                                          \
      "a leader sends heartbeats this often; 0: five times in election_ms")                        \
    N(timing, resend_ms, CONFIG_DURATION, 1, 60000, DEFAULT_RESEND_MS,                             \
      "a node repeats an unanswered protocol message after this")                                  \
    N(timing, backoff_min_ms, CONFIG_DURATION, 1, 60000, DEFAULT_BACKOFF_MIN_MS,                   \
      "paxos: longest first back-off after a lost duel; it doubles")                               \
    N(timing, backoff_max_ms, CONFIG_DURATION, 1, 60000, DEFAULT_BACKOFF_MAX_MS,                   \
      "paxos: longest back-off")                                                                   \
    N(timing, disk_stuck_ms, CONFIG_DURATION, 10, 600000, DEFAULT_DISK_STUCK_MS,                   \
      "a disk hangs if a job waits longer; its node then leaves the lead to a better one")         \
    N(timing, request_timeout_ms, CONFIG_DURATION, 10, 3600000, DEFAULT_REQUEST_TIMEOUT_MS,        \
      "longest time for a request; its timeout if the client sets none")                           \
    N(timing, slow_request_ms, CONFIG_DURATION, 0, 3600000, 300,                                   \
      "a read or write that takes this long gets a line in the log; 0: none does")                 \
    N(timing, retry_ms, CONFIG_DURATION, 10, 60000, DEFAULT_RETRY_MS,                              \
      "a node checks on a forwarded batch that is not applied after this; the wait doubles")       \
    N(timing, read_retry_ms, CONFIG_DURATION, 1, 60000, DEFAULT_READ_RETRY_MS,                     \
      "a node retries a read that got no read point after this, or later on a long link")          \
    N(timing, gossip_ms, CONFIG_DURATION, 1, 60000, DEFAULT_GOSSIP_MS,                             \
      "nodes tell each other how far they have applied, this often")                               \
    N(timing, reconnect_min_ms, CONFIG_DURATION, 1, 60000, 50,                                     \
      "a node reconnects to a peer after this; the wait doubles")                                  \
    N(timing, reconnect_max_ms, CONFIG_DURATION, 1, 600000, 1000,                                  \
      "longest wait before a node reconnects to a peer")                                           \
    N(timing, connect_timeout_ms, CONFIG_DURATION, 10, 600000, 2000,                               \
      "a node gives up an attempt to connect to a peer after this")                                \
    N(timing, handshake_timeout_ms, CONFIG_DURATION, 10, 600000, 5000,                             \
      "a peer that connected must say who it is within this, and a client finish TLS")             \
    N(timing, watch_progress_ms, CONFIG_DURATION, 10, 86400000, DEFAULT_WATCH_PROGRESS_MS,         \
      "a watcher that asks for progress and gets no events is told the revision this often")       \
    N(timing, compaction_ms, CONFIG_DURATION, 10, 86400000, DEFAULT_COMPACTION_MS,                 \
      "with a limit on the history, the cluster compacts this often")                              \
    N(timing, grace_ms, CONFIG_DURATION, 0, 3600000, 5000,                                         \
      "a node that is asked to stop waits this long for open requests and a new leader")

#define CONFIG_CONSENSUS_KEYS(N, B, T)                                                             \
    B(consensus, pre_vote, DEFAULT_PRE_VOTE, "raft: ask before starting an election (thesis 9.6)") \
    B(consensus, check_quorum, DEFAULT_CHECK_QUORUM,                                               \
      "a leader that hears no quorum steps down (thesis 6.2); "                                    \
      "if off, any node may depose a live leader")                                                 \
    B(consensus, quorum_connected, DEFAULT_QUORUM_CONNECTED,                                       \
      "only nodes that hear a quorum stand for election")                                          \
    B(consensus, candidate_backoff, false,                                                         \
      "the random wait of a candidate doubles after each election it has not won")

#define CONFIG_LIMITS_KEYS(N, B, T)                                                                \
    N(limits, request_bytes_max, CONFIG_SIZE, 1024, CONFIG_GIB, DEFAULT_REQUEST_BYTES,             \
      "largest write; the answer to a larger one is \"request is too large\"")                     \
    N(limits, receive_bytes_max, CONFIG_SIZE, 1024, INT32_MAX, 2 * CONFIG_MIB,                     \
      "largest message taken from a client at all")                                                \
    N(limits, response_bytes_max, CONFIG_SIZE, 1024, INT32_MAX, DEFAULT_RESPONSE_BYTES,            \
      "largest answer")                                                                            \
    N(limits, clients_bytes_max, CONFIG_SIZE, CONFIG_MIB, 1024 * CONFIG_GIB,                       \
      DEFAULT_CLIENTS_BYTES,                                                                       \
      "half-sent requests and unread answers of all clients; above it the greediest is closed")    \
    N(limits, headers_bytes_max, CONFIG_SIZE, 1024, CONFIG_MIB, 16 * CONFIG_KIB,                   \
      "headers of one request")                                                                    \
    N(limits, window_bytes, CONFIG_SIZE, 65535, INT32_MAX, CONFIG_MIB,                             \
      "HTTP/2 flow control window")                                                                \
    N(limits, connections_max, CONFIG_COUNT, 1, 1000000, 4096, "client connections")               \
    N(limits, handshakes_max, CONFIG_COUNT, 1, 1000000, 1024,                                      \
      "those of them in their TLS handshake; more wait, and displace the oldest")                  \
    N(limits, streams_max, CONFIG_COUNT, 1, 1000000, 1024,                                         \
      "concurrent calls on one client connection; it doubles when streams take half of it")        \
    N(limits, node_streams_max, CONFIG_COUNT, 1, 1000000, 32768,                                   \
      "streams and waiting locks of all clients; keep-alive streams may add a quarter")            \
    N(limits, watchers_max, CONFIG_COUNT, 1, 100000000, DEFAULT_WATCHERS,                          \
      "watchers of all clients; one more is refused with \"too many requests\"")                   \
    N(limits, watch_buffer_bytes, CONFIG_SIZE, 4 * CONFIG_KIB, CONFIG_GIB,                         \
      DEFAULT_WATCH_BUFFER_BYTES,                                                                  \
      "unread events of one stream; above it its watchers catch up from the history later")        \
    N(limits, leases_max, CONFIG_COUNT, 1, 100000000, DEFAULT_LEASES,                              \
      "leases of the cluster; one more grant at this node gets \"too many requests\"")             \
    N(limits, calls_max, CONFIG_COUNT, 1, 1000000, DEFAULT_CALLS,                                  \
      "requests under way; the answer to one more is \"too many requests\"")                       \
    N(limits, call_bytes_max, CONFIG_SIZE, CONFIG_KIB, 64 * CONFIG_GIB, DEFAULT_CALL_BYTES,        \
      "bytes of the requests under way")                                                           \
    N(limits, apply_lag_max, CONFIG_COUNT, 1, 1000000000, DEFAULT_APPLY_LAG,                       \
      "entries committed and not applied; above it the answer is \"too many requests\"")           \
    N(limits, txn_ops_max, CONFIG_COUNT, 1, 100000, 128, "operations in a transaction")            \
    N(limits, sessions_max, CONFIG_COUNT, 16, 16777216, DEFAULT_SESSIONS,                          \
      "client sessions kept, equal on all nodes; above it the least recently used goes")           \
    N(limits, batch_bytes_max, CONFIG_SIZE, 1024, CONFIG_GIB, DEFAULT_BATCH_BYTES,                 \
      "commands put into one entry of the log")                                                    \
    N(limits, batch_commands_max, CONFIG_COUNT, 1, 8192, DEFAULT_BATCH_COMMANDS,                   \
      "commands put into one entry of the log")                                                    \
    N(limits, message_bytes_max, CONFIG_SIZE, 1024, CONFIG_GIB, DEFAULT_MESSAGE_BYTES,             \
      "entries in one message to a peer")                                                          \
    N(limits, inflight_max, CONFIG_COUNT, 1, 65536, DEFAULT_INFLIGHT,                              \
      "messages to a peer, or slots, that are not yet answered")                                   \
    N(limits, reads_max, CONFIG_COUNT, 1, 1000000, DEFAULT_READS,                                  \
      "reads waiting for their read point")                                                        \
    N(limits, frame_bytes_max, CONFIG_SIZE, 4 * CONFIG_MIB, CONFIG_GIB, 8 * CONFIG_MIB,            \
      "largest message taken from a peer")                                                         \
    N(limits, peer_queue_bytes_max, CONFIG_SIZE, 4 * CONFIG_MIB, 64 * CONFIG_GIB,                  \
      DEFAULT_PEER_QUEUE_BYTES, "messages waiting to be sent to one peer")                         \
    N(limits, peer_queue_frames_max, CONFIG_COUNT, 16, 16777216, 65536,                            \
      "messages waiting to be sent to one peer")                                                   \
    N(limits, values_cache_bytes, CONFIG_SIZE, 0, 1024 * CONFIG_GIB, DEFAULT_VALUES_CACHE_BYTES,   \
      "values kept in memory for reads")                                                           \
    N(limits, state_unwritten_bytes_max, CONFIG_SIZE, CONFIG_MIB, 1024 * CONFIG_GIB,               \
      DEFAULT_UNWRITTEN_BYTES, "changes not yet on disk; above it new requests wait")              \
    N(limits, log_memory_bytes, CONFIG_SIZE, CONFIG_MIB, 1024 * CONFIG_GIB,                        \
      DEFAULT_LOG_MEMORY_BYTES, "recent entries of the log kept in memory")                        \
    N(limits, snapshot_bytes_per_second, CONFIG_SIZE, 0, 64 * CONFIG_GIB, 0,                       \
      "a node that is far behind takes a peer's state at this rate; 0: it uses spare capacity")    \
    N(limits, log_slots_max, CONFIG_COUNT, 64, 16777216, DEFAULT_LOG_SLOTS,                        \
      "entries between the last one applied and the last one known")                               \
    N(limits, quota_bytes, CONFIG_SIZE, 0, 1024 * 1024 * CONFIG_GIB, 8 * CONFIG_GIB,               \
      "keys, values and their history; above it the cluster refuses puts; 0: no quota")            \
    N(limits, history_keep_ms, CONFIG_DURATION, 0, 365 * UINT64_C(86400000), 0,                    \
      "the cluster compacts revisions that are older; 0: it does not")                             \
    N(limits, history_keep_revisions, CONFIG_COUNT, 0, UINT64_C(1000000000000), 0,                 \
      "the cluster compacts all but so many revisions; 0: it does not")                            \
    N(limits, log_keep_bytes, CONFIG_SIZE, CONFIG_MIB, 1024 * CONFIG_GIB, DEFAULT_LOG_KEEP_BYTES,  \
      "log kept for nodes that were away; its files need as much again, and at least 64MiB")       \
    N(limits, log_keep_entries, CONFIG_COUNT, 0, 1000000000, DEFAULT_LOG_KEEP_ENTRIES,             \
      "or this many entries, if that is less")

#define CONFIG_STORAGE_KEYS(N, B, T)                                                               \
    T(storage, log, "segments", "where a new log is kept: segments, leveldb or memory")            \
    T(storage, state, "leveldb", "where keys and values are kept: leveldb or memory")              \
    B(storage, reserve, true, "refuse puts while the disk still has room to delete and compact")   \
    N(storage, log_write_buffer_bytes, CONFIG_SIZE, 64 * CONFIG_KIB, CONFIG_GIB,                   \
      DEFAULT_WRITE_BUFFER_BYTES,                                                                  \
      "size of 8 segments, or LevelDB's buffer; a small limits.log_keep_bytes lowers it")          \
    N(storage, state_write_buffer_bytes, CONFIG_SIZE, 64 * CONFIG_KIB, CONFIG_GIB, 4 * CONFIG_MIB, \
      "LevelDB write buffer of each of the two databases of the state")                            \
    N(storage, state_cache_bytes, CONFIG_SIZE, 64 * CONFIG_KIB, 1024 * CONFIG_GIB, 4 * CONFIG_MIB, \
      "LevelDB block cache of each of them")                                                       \
    N(storage, state_filter_bits, CONFIG_COUNT, 0, 32, 0,                                          \
      "bits for each row in the Bloom filters of their new tables; 0: no filters")                 \
    N(storage, scrub_bytes_per_second, CONFIG_SIZE, 0, 64 * CONFIG_GIB, 4 * CONFIG_MIB,            \
      "a node rereads and checks its files at this rate; 0: it does not")                          \
    N(storage, scrub_pause_ms, CONFIG_DURATION, 1, 365 * UINT64_C(86400000), 6 * 3600000,          \
      "between two such rounds; the first begins at most a minute after the start")                \
    N(storage, flush_ms, CONFIG_DURATION, 1, 60000, DEFAULT_FLUSH_MS,                              \
      "a node writes changes of the state to disk this long after the first one")                  \
    N(storage, flush_operations, CONFIG_COUNT, 1, 1000000, DEFAULT_FLUSH_OPERATIONS,               \
      "or when there are this many")                                                               \
    N(storage, flush_bytes, CONFIG_SIZE, 4 * CONFIG_KIB, CONFIG_GIB, DEFAULT_FLUSH_BYTES,          \
      "or when they have this size")

#define CONFIG_KEYS(N, B, T)                                                                       \
    CONFIG_CLUSTER_KEYS(N, B, T)                                                                   \
    CONFIG_NODE_KEYS(N, B, T)                                                                      \
    CONFIG_TLS_KEYS(N, B, T)                                                                       \
    CONFIG_TIMING_KEYS(N, B, T)                                                                    \
    CONFIG_CONSENSUS_KEYS(N, B, T)                                                                 \
    CONFIG_LIMITS_KEYS(N, B, T)                                                                    \
    CONFIG_STORAGE_KEYS(N, B, T)

/* The keys that a running node takes at SIGHUP. map_reloaded of kv/cli passes them on. */
#define CONFIG_RELOADED_KEYS(X)                                                                    \
    X(node.log_level)                                                                              \
    X(node.log_format)                                                                             \
    X(tls.cert)                                                                                    \
    X(tls.key)                                                                                     \
    X(tls.ca)                                                                                      \
    X(tls.peer_cert)                                                                               \
    X(tls.peer_key)                                                                                \
    X(tls.peer_ca)                                                                                 \
    X(timing.request_timeout_ms)                                                                   \
    X(timing.slow_request_ms)                                                                      \
    X(timing.compaction_ms)                                                                        \
    X(timing.grace_ms)                                                                             \
    X(limits.connections_max)                                                                      \
    X(limits.handshakes_max)                                                                       \
    X(limits.node_streams_max)                                                                     \
    X(limits.call_bytes_max)                                                                       \
    X(limits.apply_lag_max)                                                                        \
    X(limits.snapshot_bytes_per_second)                                                            \
    X(limits.quota_bytes)                                                                          \
    X(limits.history_keep_ms)                                                                      \
    X(limits.history_keep_revisions)                                                               \
    X(storage.scrub_bytes_per_second)                                                              \
    X(storage.scrub_pause_ms)

#endif
