/*
 * cli_range.c - see cli_range.h.
 */
#include "tools/cli/cli_range.h"

#include <stdint.h>
#include <string.h>
#include <strings.h>

#include "base/text/parse.h"
#include "tools/cli/cli_internal.h"

int cli_range_apply(struct cli_range *r, struct arena *a)
{
    const struct bytes zero = bytes_of("", 1);
    if ((r->end.data != NULL) + r->prefix + r->from_key > 1) {
        return ERR_INVALID;
    }
    if (r->all && r->key.size == 0 && r->end.size > 0) {
        r->key = zero;
    }
    if (r->prefix) {
        struct bytes end = arena_copy(a, r->key);
        while (end.size > 0 && end.data[end.size - 1] == 0xff) {
            end.size--;
        }
        if (end.size > 0) {
            ((uint8_t *) (uintptr_t) end.data)[end.size - 1]++; /* the copy is ours */
            r->end = end;
            return OK;
        }
    }
    if (r->prefix || r->from_key) {
        r->key = r->key.size == 0 ? zero : r->key;
        r->end = zero;
    }
    return OK;
}

const char *cli_range_objection(const struct cli_range *r)
{
    const bool has_end = r->end.size > 0;
    if (has_end && r->autocorrected) { /* Such a dash sorts after every ASCII key. */
        return "a mistyped flag would be the start or the end of a range";
    }
    if (has_end && !r->range) {
        return "a second word would be the end of a range; quote a key that has spaces, write a "
               "switch's value after =, or for a range, add --range";
    }
    /* A key such as "no" or "0" is a likelier start of a range than a value of --range. */
    bool value;
    const bool key_is_value = r->range_before_key && r->key.size == strlen("false") &&
                              strncasecmp((const char *) r->key.data, "false", r->key.size) == 0;
    const bool end_is_value = r->range_before_end && parse_bool(r->end, &value) == OK;
    if (has_end && (key_is_value || end_is_value)) {
        return "the word after --range is not its value; leave both out for one key, or for a "
               "range, put --range after RANGE_END";
    }
    if (r->key.size == 0 && (has_end || r->prefix || r->from_key) && !r->all) {
        return "KEY is empty, so the range would start at the first key of the store; if you mean "
               "that, add --all";
    }
    return NULL;
}

int cli_confirm_range(struct cli *cli, const struct cli_args *args, uint32_t key_at)
{
    if (args->words_count <= key_at) {
        return CLI_OK;
    }
    struct cli_range r = {
        .key = bytes_str(args->words[key_at]),
        .end = bytes_str(args->words_count > key_at + 1 ? args->words[key_at + 1] : NULL),
        .prefix = cli_flag_is_set(cli, args, "prefix"),
        .from_key = cli_flag_is_set(cli, args, "from-key"),
        .range = cli_flag_is_set(cli, args, "range"),
        .all = cli_flag_is_set(cli, args, "all"),
        .autocorrected = args->autocorrected != NULL,
    };
    for (uint32_t i = 0; i < cli->command->flags_count; i++) {
        const uint32_t next = args->values[i].words_before;
        const bool next_is_literal = next + args->literal_count >= args->words_count;
        if (strcmp(cli->command->flags[i].name, "range") == 0 && !next_is_literal) {
            r.range_before_key = next == key_at;
            r.range_before_end = next == key_at + 1;
        }
    }
    const char *objection = cli_range_objection(&r);
    if (objection != NULL) {
        return cli_fail(cli, CLI_USAGE, "nothing was changed, because %s", objection);
    }
    return CLI_OK;
}
