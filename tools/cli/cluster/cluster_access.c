/*
 * cluster_access.c - see cluster_access.h.
 */
#include "tools/cli/cluster/cluster_access.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <mntent.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/durable.h"
#include "base/text/shell.h"
#include "tools/cli/cluster/cluster.h"

/* Returns the path, or else the nearest directory above it that this user can see. */
static const char *nearest(struct arena *a, const char *path)
{
    while (access(path, F_OK) != 0 && strcmp(path, ".") != 0 && strcmp(path, "/") != 0) {
        path = dirname(arena_strdup(a, path));
    }
    return path;
}

/* sudo has its own PATH and drops our variables, so the line names the program and the cluster. */
static const char *line_for_sudo(const struct cluster *c)
{
    char real[PATH_MAX];
    const struct cli_env *env = c->cli->env;
    const bool searched = strchr(env->name, '/') == NULL && realpath(env->program, real) != NULL;
    const char *line = text_in(c->arena, "%s %s%s", shell_word(searched ? real : env->name).text,
                               c->cli->command->name, c->cli->arguments);
    return c->cli->names_dir ? line
                             : text_in(c->arena, "%s --dir %s", line, shell_word(c->dir).text);
}

const char *cluster_access_advice(const struct cluster *c, const char *path)
{
    struct stat st;
    if (stat(nearest(c->arena, path), &st) != 0 || st.st_uid == geteuid()) {
        return "";
    }
    const struct passwd *user = getpwuid(st.st_uid);
    const char *name = user != NULL ? user->pw_name : text_in(c->arena, "#%u", st.st_uid);
    const char *sudo =
        st.st_uid == 0 ? "sudo" : text_in(c->arena, "sudo -u %s", shell_word(name).text);
    if (c->cli == NULL) {
        return text_in(c->arena,
                       "; the cluster belongs to the user %s, so run this with '%s', or give "
                       "--endpoints HOST:PORT in place of --dir",
                       name, sudo);
    }
    return text_in(c->arena, "; the cluster belongs to the user %s, so run: %s %s", name, sudo,
                   line_for_sudo(c));
}

static const char *cannot_tell(const struct cluster *c, const char *path)
{
    const char *cause = arena_strdup(c->arena, strerror(errno));
    return text_in(c->arena, "cannot tell which nodes are running: %s: %s%s", path, cause,
                   cluster_access_advice(c, path));
}

const char *cluster_access_denied(const struct cluster *c)
{
    const char *names[NODES_MAX];
    const char *file = cluster_path(c, "cluster", ".yaml");
    if (c->config == NULL && access(file, R_OK) != 0 && errno == EACCES) {
        return cannot_tell(c, file);
    }
    const uint32_t count = cluster_directories(c, names);
    for (uint32_t i = 0; i < count; i++) {
        const char *lock = cluster_path(c, names[i], "/lock");
        if (cluster_pid(c, names[i]) == CLUSTER_PID_UNKNOWN) {
            return cannot_tell(c, lock);
        }
    }
    return NULL;
}

/* Returns " (9p, mounted at /mnt/c)", or "" if the mount is unknown. */
static const char *mount_of(struct arena *a, const char *dir)
{
    char real[PATH_MAX];
    const char *found = "";
    size_t longest = 0;
    FILE *mounts = realpath(dir, real) != NULL ? setmntent("/proc/self/mounts", "re") : NULL;
    if (mounts == NULL) {
        return found;
    }
    for (const struct mntent *m; (m = getmntent(mounts)) != NULL;) {
        const size_t size = strlen(m->mnt_dir);
        if (size >= longest && strncmp(real, m->mnt_dir, size) == 0 &&
            (size == 1 || real[size] == '/' || real[size] == '\0')) {
            longest = size;
            found = text_in(a, " (%s, mounted at %s)", m->mnt_type, m->mnt_dir);
        }
    }
    (void) endmntent(mounts); /* Nothing was written. */
    return found;
}

/* Treats an empty file as a node treats its key. Returns NULL, or what the file system lacks. */
static const char *try_key(const struct cluster *c, const char *dir)
{
    struct stat st;
    const char *flaw = NULL;
    char *path = text_in(c->arena, "%s/.probe.XXXXXX", dir);
    const int fd = mkostemp(path, O_CLOEXEC);
    if (fd < 0) {
        return NULL;
    }
    const char *second = text_in(c->arena, "%s.link", path);
    if (fstat(fd, &st) == 0 &&
        ((st.st_mode & S_IRWXO) != 0 || ((st.st_mode & S_IRWXG) != 0 && fchmod(fd, 0600) != 0))) {
        flaw = "ignores file modes, so it cannot protect a node's key";
    } else if (link(path, second) == 0) {
        (void) unlink(second); /* An empty file that stays does no harm. */
    } else if ((errno == EPERM || errno == ENOTSUP || errno == ENOSYS) && cluster_is_new(c)) {
        flaw = "has no hard links, which a node needs to create its key";
    }
    (void) close(fd); /* Nothing was written. */
    (void) unlink(path);
    return flaw;
}

const char *cluster_access_probe(const struct cluster *c)
{
    /* The nodes' directories may be links to a better file system. */
    const char *first = c->config != NULL ? c->config->cluster.members[0].name : "n1";
    const char *dir = nearest(c->arena, cluster_path(c, first, ""));
    const char *flaw = !durable_sync(dir) && (errno == EINVAL || errno == ENOTSUP)
                           ? "cannot sync a directory, so a power cut could lose writes"
                           : try_key(c, dir);
    return flaw == NULL ? NULL
                        : text_in(c->arena, "the file system of %s%s %s", c->dir,
                                  mount_of(c->arena, dir), flaw);
}
