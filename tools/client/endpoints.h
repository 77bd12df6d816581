/*
 * endpoints.h - a list of endpoints as people type it, or as a script reads it from a file.
 */
#ifndef SYNOD_TOOLS_CLIENT_ENDPOINTS_H
#define SYNOD_TOOLS_CLIENT_ENDPOINTS_H

#include "base/buf.h"
#include "base/err.h"
#include "tools/client/client.h"

/* Where a node serves clients, and where clients look for one, unless they are told otherwise. */
#define ENDPOINT_DEFAULT "127.0.0.1:2379"

/*
 * Cuts `list` in place at commas, semicolons, quotes and all kinds of spaces and line ends, and
 * puts each scheme into lower case. The endpoints point into `list`; client_new checks them.
 * Errors: ERR_INVALID (there are none, or too many; `error` gets one line).
 */
MUST_USE int endpoints_split(char *list, const char *endpoints[CLIENT_ENDPOINTS_MAX],
                             uint32_t *ret_count, struct buf *error);

#endif
