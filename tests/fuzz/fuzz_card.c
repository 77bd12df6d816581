/*
 * fuzz_card.c - what tells a node who it is and where its cluster is: any bytes as the file
 * DIR/members, under a right checksum, and as the token of --join.
 *
 * What is accepted can be written, and then says the same.
 */
#include "tests/fuzz/fuzz.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "base/mem.h"
#include "kv/datadir/node_dir.h"
#include "kv/server/ticket.h"
#include "tests/support/tempdir.h"

static void card(struct bytes in)
{
    static struct node_card first;
    static struct node_card again;
    char dir[TEMPDIR_PATH_MAX];
    struct blob *file = blob_new(4 + in.size);
    enc_put_u32(file->data, crc32c_bytes(0, in));
    memcpy(file->data + 4, in.data, in.size);
    tempdir_make_in_memory(dir);
    ASSERT(node_dir_write(dir, "members", blob_bytes(file), NULL) == OK);
    node_card_load(&first, dir);
    if (first.id != 0) {
        again = first;
        node_card_set(&again, &first.members);
        ASSERT(configuration_equal(&again.members, &first.members));
    }
    tempdir_remove(dir);
    blob_unref(file);
}

static void token(struct bytes in)
{
    char *text = memcpy(xcalloc(1, in.size + 1), in.data, in.size);
    struct ticket t;
    struct buf out;
    buf_init(&out, SIZE_MAX);
    if (ticket_parse(text, &t, &out) == OK) {
        ASSERT(t.peers_count > 0);
        ASSERT(t.pins_count <= TICKET_PINS_MAX);
        ASSERT(t.pins_count == 0 || ticket_command(&t, "", "", "", &out) == OK);
    }
    buf_release(&out);
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > 0) {
        (data[0] == 't' ? token : card)(bytes_of(data + 1, size - 1));
    }
    return 0;
}
