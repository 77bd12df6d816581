/*
 * etcd_ports.h - replaces the port 0 in etcd's URLs, so that all later code sees real ports.
 *
 * A listener gets a free port. A URL that this member advertises gets the port of its first
 * listener of that kind. Other members' URLs and all mistakes are left for etcd_node_make to
 * refuse.
 *
 * Test launchers give a lone member a unix socket for peers, so that they need no free port. Such a
 * URL counts as port 0 on 127.0.0.1, unless --initial-cluster lists other members. The caller must
 * refuse in->peer_socket if the member's data shows that it has peers.
 */
#ifndef SYNOD_KV_CONFIG_ETCD_ETCD_PORTS_H
#define SYNOD_KV_CONFIG_ETCD_ETCD_PORTS_H

#include "kv/config/etcd/etcd_input.h"

/* `reserve` returns a free port, or 0 with errno set. Errors: ERR_IO, with a line in in->error. */
MUST_USE int etcd_ports_choose(struct etcd_input *in, uint16_t (*reserve)(void));

#endif
