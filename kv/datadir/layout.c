/*
 * layout.c - see layout.h.
 */
#include "kv/datadir/layout.h"

#include <sys/stat.h>

#include "base/mem.h"
#include "base/text/text.h"
#include "kv/datadir/node_data.h"
#include "kv/datadir/state_folder.h"

const char *layout_find(struct arena *arena, const char *dir)
{
    const char *member = text_in(arena, "%s/member", dir);
    return !layout_has_node(dir) && (layout_has_guard(member) || layout_has_node(member)) ? member
                                                                                          : dir;
}

const char *layout_find_as_etcd(struct arena *arena, const char *dir)
{
    static const char *const names[] = {"key",         "members", "log",
                                        STATE_FOLDERS, "joining", "restoring"};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        if (node_dir_has(dir, names[i])) {
            return layout_find(arena, dir);
        }
    }
    return text_in(arena, "%s/member", dir);
}

bool layout_has_node(const char *folder)
{
    return node_dir_has(folder, "key") || node_dir_has(folder, "members") ||
           node_dir_has(folder, "joining/members");
}

bool layout_has_guard(const char *folder)
{
    struct stat st;
    return stat(node_dir_path(folder, "snap").text, &st) == 0 && S_ISREG(st.st_mode);
}

int layout_make_guard(const char *folder, struct error *error)
{
    static const char text[] = "This folder holds the data of Synod. This file keeps etcd out.\n";
    if (layout_has_guard(folder)) {
        return OK;
    }
    int err = node_data_make_dirs(folder, error);
    return err != OK ? err : node_dir_write(folder, "snap", bytes_str(text), error);
}
