/*
 * cli_txn_parse.h - etcdctl's text format of a transaction.
 *
 *     mod("key") = "3"            compares: mod, create, version, value, lease; = != < >
 *     value("k") = "v"
 *                                 an empty line ends each part
 *     put key "some value"        done when all compares hold
 *     get key
 *
 *     del key --prefix            done otherwise
 *
 * Words are bare, 'literal' or "with \n \t \\ \" \x00 \u00e9". Flags of operations: --prev-kv (put,
 * del), --lease=ID (put), --prefix, --from-key (get, del), --range, --all (del), --limit=N,
 * --rev=N, --keys-only, --count-only (get). A space may stand for the '='. The text is UTF-8, and
 * may have a BOM and end its lines with CR LF or CR. A line that starts with # is a comment.
 */
#ifndef SYNOD_TOOLS_CLI_KEYS_CLI_TXN_PARSE_H
#define SYNOD_TOOLS_CLI_KEYS_CLI_TXN_PARSE_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/bytes.h"
#include "base/err.h"

struct Api__TxnRequest;

/*
 * Everything in *ret_txn lives in `a` and in `text`. A curly quote or a no-break space outside of
 * quotes is an error in a compare. In an operation it is part of the key or value, and `error` then
 * gets a line of warning for each such line, although the call succeeds. A flag with a typographic
 * dash draws such a warning, too.
 * Errors: ERR_INVALID (`error` gets one line that names line and remedy).
 */
MUST_USE int cli_txn_parse(struct bytes text, struct arena *a, struct Api__TxnRequest *ret_txn,
                           struct buf *error);

#endif
