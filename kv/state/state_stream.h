/*
 * state_stream.h - results whose records are read page by page, while they are sent.
 *
 * A message of gRPC begins with its size. The index knows the size of every row, so a result can
 * measure its records without keeping their values. It is then done and `streamed`: its response
 * has a gap in each place where records belong. The pages hold the encoded records of all gaps, one
 * after the other. A streamed result reads the history until it is freed, and the sweep of a later
 * compaction waits for that.
 */
#ifndef SYNOD_KV_STATE_STATE_STREAM_H
#define SYNOD_KV_STATE_STATE_STREAM_H

#include "kv/state/state.h"

struct pb_gap;

/* From now on, results with records of more than about `size` bytes are streamed, except those of
 * a TAG_RANGE_PAGE that sorts or filters. A new state has the size 0, and streams nothing. */
void state_stream_above(struct state *s, size_t size);

/* While this is on, a streamed result also reads its values when it measures them. So a damaged row
 * fails the call before its response begins, when a client can still try another node. That
 * leaves out the results of commands that have changed keys, which no client may repeat. */
void state_stream_check_rows(struct state *s, bool on);

/* Returns the size of the rows that the result is missing, as far as the index knows it. */
uint64_t state_result_missing_bytes(const struct state_result *pub);

/* Returns the number of gaps in the response, which is 0 unless the result is streamed. The result
 * keeps the array. The prev_kv of a put stays in the response, too, but without key and value. */
uint32_t state_stream_gaps(const struct state_result *res, const struct pb_gap **ret_gaps);

/* Returns how many records a finished result of TAG_RANGE_PAGE has, whether it is streamed or not,
 * and lends the key of the last one. Call it before the first page. */
uint32_t state_page_records(const struct state_result *res, struct bytes *ret_last_key);

/* Begins the next page of a streamed result that is done and has no page. The result then takes
 * steps (state_result_step) until it is done again. */
void state_stream_begin_page(struct state_result *res);
/* Returns the page. It is empty after the last record. */
struct bytes state_stream_page(const struct state_result *res);
/* Frees the page. With `again`, the next page will be the same as this one. */
void state_stream_drop_page(struct state_result *res, bool again);

/* Whether a compaction cannot release its space because of this result. */
bool state_stream_delays_sweep(const struct state *s, const struct state_result *res);

#endif
