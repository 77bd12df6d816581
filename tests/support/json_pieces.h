/*
 * json_pieces.h - JSON through json_to_pb, protobuf-c and pb_to_json, all in pieces.
 */
#ifndef SYNOD_TESTS_SUPPORT_JSON_PIECES_H
#define SYNOD_TESTS_SUPPORT_JSON_PIECES_H

#include "base/buf.h"

struct ProtobufCMessageDescriptor;

/* Appends the JSON of the first message in `text`, or the text of the error. Errors: those of
 * json_to_pb_feed; ERR_LIMIT (deeper than pb_unpack allows). */
int json_in_pieces(const struct ProtobufCMessageDescriptor *type, struct bytes text, size_t piece,
                   struct buf *out);

#endif
