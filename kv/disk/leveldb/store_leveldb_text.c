/*
 * store_leveldb_text.c - interprets the texts in which LevelDB reports errors and statistics.
 */
#include <errno.h>
#include <leveldb/c.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/durable.h"
#include "kv/disk/leveldb/store_leveldb_internal.h"

static bool contains(const char *text, const char *part)
{
    return strstr(text, part) != NULL;
}

/* LevelDB passes on an errno only as the C library's text, at the end of its message. Returns that
 * errno, or 0 if there is none. */
int leveldb_errno_of_text(const char *text)
{
    const char *colon = strrchr(text, ':');
    for (int number = 1; colon != NULL && colon[1] == ' ' && number <= EDQUOT; number++) {
        if (strcmp(colon + 2, strerror(number)) == 0) {
            return number;
        }
    }
    return 0;
}

/* LevelDB reports with strings only. What is not recognised is an I/O error: fatal, as it must be.
 */
int leveldb_err_of_text(const char *text)
{
    const int number = leveldb_errno_of_text(text);
    if (contains(text, "lock ") && (contains(text, "already held") || number == EAGAIN)) {
        return ERR_LOCKED;
    }
    if (strncmp(text, "Corruption", strlen("Corruption")) == 0 || number == ENOENT ||
        (number == EINVAL && contains(text, ".ldb: "))) {
        /* A file the database needs went away, or ends before the place to be read. */
        return ERR_CORRUPT;
    }
    return store_err_of_errno(number);
}

/* Reads the table that `text` names once more, because LevelDB itself does not retry. If that works
 * time after time, LevelDB's descriptor may be dead, so the error counts all the same. */
static bool read_fails_again(struct store_leveldb *s, const char *text)
{
    enum { PASSED_MAX = 8 };
    char file[LEVELDB_PATH_SIZE];
    const char *slash = memrchr(text, '/', (size_t) (strrchr(text, ':') - text));
    ASSERT(slash != NULL);
    const uint64_t table = strtoull(slash + 1, NULL, 10);
    leveldb_path(file, store_dir_path(s->dir), table, "ldb");
    /* Clients that retry a bad block must not each cost a read of its whole table. */
    if (table == s->bad_table || leveldb_table_verify(file, NULL) == ERR_CORRUPT) {
        s->bad_table = table;
        return true;
    }
    return ++s->passed_errors > PASSED_MAX;
}

/* Keeps LevelDB's words, frees them, and gives the code. */
int leveldb_fail_with(struct store_leveldb *s, char *text, bool writes)
{
    const char *path = store_dir_path(s->dir);
    const int number = leveldb_errno_of_text(text);
    struct error damage = {0};
    bool found = false;
    int rc = leveldb_err_of_text(text);
    if (!err_is_fatal(rc)) {
        rc = ERR_IO; /* On an open database these cannot be what they seem. */
    }
    if (errno_is_medium(number) && contains(text, ".ldb: ")) {
        /* A write reports a compaction's failed read in the same words as its failed write. */
        found = writes && leveldb_find_damage(path, &damage);
        rc = found || (!writes && read_fails_again(s, text)) ? ERR_CORRUPT : ERR_IO;
    } else if (rc == ERR_CORRUPT && !atomic_exchange(&s->searched, true)) {
        found = leveldb_find_damage(path, &damage);
    }
    error_add(&damage, rc, ": %s", text);
    store_base_note_errno(&s->base, number, found ? damage.cause : text);
    leveldb_free(text);
    return rc;
}

int leveldb_fail(struct store_leveldb *s, char *text)
{
    return leveldb_fail_with(s, text, false);
}

uint64_t leveldb_number_of(struct store_leveldb *s, const char *property)
{
    char *text = leveldb_property_value(s->db, property);
    const uint64_t number = text == NULL ? 0 : strtoull(text, NULL, 10);
    leveldb_free(text);
    return number;
}
