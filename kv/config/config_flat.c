/*
 * config_flat.c - see config_flat.h.
 */
#include "kv/config/config_flat.h"

#include <string.h>

#include "base/text/json.h"
#include "base/text/text.h"
#include "base/text/unicode.h"
#include "kv/config/config_internal.h"

const char *config_flat_settings(struct bytes text, struct arena *a)
{
    const struct config_source source = {.file = ""};
    const struct config_item *items = NULL;
    uint32_t count = 0;
    struct buf storage;
    struct buf out;
    buf_init(&storage, SIZE_MAX / 2);
    buf_init(&out, SIZE_MAX / 2);
    if (unicode_decode(text, &storage, &text) == OK) {
        ERR_IGNORE(config_yaml_read(&source, text, a, &items, &count)); /* then there are none */
    }
    for (uint32_t i = 0; i < count; i++) {
        if (items[i].value != NULL && strcmp(items[i].section, "cluster") != 0) {
            text_add(&out, "%s.%s: ", items[i].section, items[i].key);
            json_text(&(struct json) {.out = &out}, NULL, bytes_str(items[i].value));
            text_add(&out, "\n");
        }
    }
    const char *lines = out.size == 0 ? "" : text_in(a, "%.*s", (int) out.size, (char *) out.data);
    buf_release(&out);
    buf_release(&storage);
    return lines;
}
