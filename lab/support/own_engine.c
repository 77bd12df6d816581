/*
 * own_engine.c - see own_engine.h.
 */
#include "lab/support/own_engine.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/diag.h"

/* Numbers are bits of 32-bit sets (consensus/mark.h). No disk or peer ever sees these. */
enum { FIRST_ID = 16, ENGINES_MAX = 16, NAME_SIZE = 21 };

static struct engine_ops engines[ENGINES_MAX];
static char names[ENGINES_MAX][NAME_SIZE];
static uint32_t count;

const struct engine_ops *engine_added(uint32_t i)
{
    return i < count ? &engines[i] : NULL;
}

static void need(bool holds, const char *file, const char *text)
{
    if (!holds) {
        diag_fatal("%s: %s", file, text);
        abort();
    }
}

void own_engine_add(const char *file, const struct engine_ops *ops)
{
    const char *name = strrchr(file, '/') == NULL ? file : strrchr(file, '/') + 1;
    size_t size = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_-");
    need(count < ENGINES_MAX, file, "at most 16 custom engines are supported; remove one");
    need(size > 0 && size < NAME_SIZE && strcmp(name + size, ".c") == 0, file,
         "an engine's name may have up to 20 characters from a-z, 0-9, _ and -; rename the file");
    memcpy(names[count], name, size);
    need(engine_by_name(names[count]) == NULL && strcmp(names[count], "all") != 0, file,
         "this name is taken; rename the file");
    need(ops->create && ops->start && ops->destroy && ops->tick && ops->step && ops->propose &&
             ops->can_propose && ops->read && ops->status && ops->settle &&
             (!ops->leader || (ops->lead && ops->transfer)),
         file, "OWN_ENGINE lacks an operation; consensus/engine.h says which may be NULL");
    engines[count] = *ops;
    engines[count].name = names[count];
    engines[count].id = (uint8_t) (FIRST_ID + count);
    count++;
}

bool own_engine_is(const struct engine_ops *ops)
{
    return ops != NULL && ops->id >= FIRST_ID;
}

uint8_t own_engine_kin(uint8_t id)
{
    const struct engine_ops *own = id < FIRST_ID ? NULL : engine_by_id(id);
    return own == NULL ? id : own->leader ? ENGINE_MULTIPAXOS : ENGINE_PAXOS;
}
