/*
 * pb_json.h - protobuf messages as JSON, as `etcdctl -w json` prints them.
 *
 * Names are those of the .proto file, fields that are zero are left out, bytes are base64, enums
 * are numbers, and the member of a oneof is in two objects: {"Response":{"ResponsePut":{}}}.
 * Synod's hashes, the only fields of type fixed64, are texts of 16 hexadecimal digits.
 */
#ifndef SYNOD_PROTO_PB_JSON_H
#define SYNOD_PROTO_PB_JSON_H

struct ProtobufCMessage;
struct json;

/* `key` as for the functions of base/text/json.h. The message is nested no deeper than pb_unpack
 * allows.
 */
void pb_json_write(struct json *j, const char *key, const struct ProtobufCMessage *message);

#endif
