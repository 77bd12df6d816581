/*
 * file_journal.c - a recorder of everything that a program does to the files below one directory.
 *
 * System calls are made directly: the names of the C library's functions are those that the test
 * program replaced. A call and its note are one step under the lock, so that the order of notes is
 * the order in which things happened. Files are told apart by their inodes.
 */

#include "tests/support/file_journal.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"

enum {
    FDS_MAX = 4096,
    NODES_LIMIT = 100000,
    EVENTS_LIMIT = 1000000,
    PATH_SIZE = 1024,
    SCAN_FDS_MAX = 16,
    ROOT = 0,
};

#define NOWHERE UINT32_MAX

/* A file or directory, whether or not it has a name. */
struct live_node {
    uint64_t inode; /* 0: it has no name any more */
    uint64_t size;
};

/* What an open descriptor refers to. */
struct live_fd {
    uint64_t inode; /* 0: nothing that is recorded */
    uint32_t node;
    uint64_t offset;
};

struct file_journal {
    pthread_mutex_t lock;
    uint64_t device; /* the file system of the root */
    struct file_event *events;
    uint32_t events_count;
    uint32_t events_capacity;
    struct live_node *nodes;
    uint32_t nodes_count;
    uint32_t nodes_capacity;
    struct live_fd fds[FDS_MAX];
    bool armed;
    bool struck;
    uint32_t struck_at;
    struct file_fault fault;
};

/* The journal that records. The functions of the C library have no context to find it by. */
static struct file_journal *recorder;

static struct file_journal *take_recorder(void)
{
    struct file_journal *j = __atomic_load_n(&recorder, __ATOMIC_ACQUIRE);
    if (j != NULL) {
        pthread_mutex_lock(&j->lock);
    }
    return j;
}

static void give_recorder(struct file_journal *j)
{
    int number = errno;
    pthread_mutex_unlock(&j->lock);
    errno = number;
}

/* ---- events ---- */

static int file_journal_thread(void)
{
    return (int) syscall(SYS_gettid);
}

static struct file_event *event_add(struct file_journal *j, enum file_event_kind kind,
                                    uint32_t node)
{
    if (j->events_count == j->events_capacity) {
        ASSERT(j->events_capacity < EVENTS_LIMIT);
        j->events_capacity = j->events_capacity == 0 ? 64 : j->events_capacity * 2;
        j->events = xrealloc(j->events, j->events_capacity * sizeof j->events[0]);
    }
    struct file_event *e = &j->events[j->events_count];
    *e = (struct file_event){.kind = (uint8_t) kind, .node = node, .thread = file_journal_thread()};
    j->events_count++;
    return e;
}

static void event_write(struct file_journal *j, uint32_t node, uint64_t offset, const void *data,
                        size_t size)
{
    struct file_event *e = event_add(j, FILE_WRITE, node);
    e->offset = offset;
    e->size = size;
    e->data = xmemdup(data, size);
    j->nodes[node].size = u64_max(j->nodes[node].size, offset + size);
}

/* Notes a new file or directory with a name. */
static uint32_t link_new(struct file_journal *j, uint32_t dir, const char *name, bool is_dir,
                         uint64_t inode)
{
    if (j->nodes_count == j->nodes_capacity) {
        ASSERT(j->nodes_capacity < NODES_LIMIT);
        j->nodes_capacity = j->nodes_capacity == 0 ? 16 : j->nodes_capacity * 2;
        j->nodes = xrealloc(j->nodes, j->nodes_capacity * sizeof j->nodes[0]);
    }
    uint32_t node = j->nodes_count;
    j->nodes[node] = (struct live_node){.inode = inode};
    j->nodes_count++;
    if (node != ROOT) {
        struct file_event *e = event_add(j, FILE_LINK, node);
        e->is_dir = is_dir;
        e->dir = dir;
        e->name = xstrdup(name);
    }
    return node;
}

/* ---- paths and descriptors ---- */

static uint32_t node_of(const struct file_journal *j, const struct stat *st)
{
    for (uint32_t i = 0; i < j->nodes_count; i++) {
        if (j->nodes[i].inode == (uint64_t) st->st_ino && j->device == (uint64_t) st->st_dev) {
            return i;
        }
    }
    return NOWHERE;
}

static uint32_t node_at(const struct file_journal *j, int directory, const char *path)
{
    struct stat st;
    return fstatat(directory, path, &st, AT_SYMLINK_NOFOLLOW) == 0 ? node_of(j, &st) : NOWHERE;
}

/* What a path means. */
struct place {
    uint32_t dir; /* which holds the name; NOWHERE: none that is recorded */
    const char *name;
    uint32_t node; /* what has the name now; NOWHERE: nothing */
};

static struct place place_of(const struct file_journal *j, int directory, const char *path)
{
    char parent[PATH_SIZE] = ".";
    const char *slash = strrchr(path, '/');
    if (slash != NULL) {
        size_t size = slash == path ? 1 : (size_t) (slash - path);
        ASSERT(size < sizeof parent);
        memcpy(parent, path, size);
        parent[size] = '\0';
    }
    return (struct place){
        .dir = node_at(j, directory, parent),
        .name = slash == NULL ? path : slash + 1,
        .node = node_at(j, directory, path),
    };
}

/* The recorded descriptor; NULL when it is none. A descriptor that stdio closed may have come back
 * as another file, which the inode tells. */
static struct live_fd *fd_find(struct file_journal *j, int fd)
{
    struct stat st;
    if (fd < 0 || fd >= FDS_MAX || j->fds[fd].inode == 0 || fstat(fd, &st) != 0 ||
        j->fds[fd].inode != (uint64_t) st.st_ino) {
        return NULL;
    }
    return &j->fds[fd];
}

/* ---- faults ---- */

/* Counts a call, and says whether it is the one that fails. */
static bool strikes(struct file_journal *j, enum file_call call)
{
    if (!j->armed || (j->fault.calls & (uint32_t) call) == 0) {
        return false;
    }
    if (j->fault.before > 0) {
        j->fault.before--;
        return false;
    }
    j->armed = false;
    j->struck = true;
    j->struck_at = j->events_count;
    return true;
}

/* ---- the calls ---- */

/* Notes an open that succeeded. */
static void note_open(struct file_journal *j, const struct place *p, int fd, int flags)
{
    struct stat st;
    int rc = fstat(fd, &st);
    ASSERT(rc == 0 && fd < FDS_MAX);
    uint32_t node = p->node;
    if (node != NOWHERE && (flags & O_TRUNC) != 0 && j->nodes[node].size > 0) {
        /* Its data goes with the name: a crash leaves the old file or the new. */
        j->nodes[node].inode = 0;
        node = NOWHERE;
    }
    if (node == NOWHERE && p->dir != NOWHERE) {
        ASSERT((flags & O_CREAT) != 0);
        node = link_new(j, p->dir, p->name, false, (uint64_t) st.st_ino);
    }
    j->fds[fd] = (struct live_fd){
        .inode = node == NOWHERE ? 0 : (uint64_t) st.st_ino,
        .node = node,
        .offset = node != NOWHERE && (flags & O_APPEND) != 0 ? j->nodes[node].size : 0,
    };
}

int file_journal_open_call(int directory, const char *path, int flags, uint32_t mode)
{
    struct file_journal *j = take_recorder();
    if (j == NULL) {
        return (int) syscall(SYS_openat, directory, path, flags, mode);
    }
    const struct place p = place_of(j, directory, path);
    int fd = -1;
    if (p.dir != NOWHERE && (flags & O_CREAT) != 0 && strikes(j, FILE_CALL_CREATE)) {
        errno = j->fault.number;
    } else {
        fd = (int) syscall(SYS_openat, directory, path, flags, mode);
        if (fd >= 0) {
            note_open(j, &p, fd, flags);
        }
    }
    give_recorder(j);
    return fd;
}

int64_t file_journal_write_call(int fd, const void *data, size_t size)
{
    struct file_journal *j = take_recorder();
    if (j == NULL) {
        return syscall(SYS_write, fd, data, size);
    }
    struct live_fd *f = fd_find(j, fd);
    if (f == NULL) {
        give_recorder(j);
        return syscall(SYS_write, fd, data, size);
    }
    bool fails = strikes(j, FILE_CALL_WRITE);
    int64_t done = syscall(SYS_write, fd, data, fails ? size / 3 : size);
    if (done > 0) {
        event_write(j, f->node, f->offset, data, (size_t) done);
        f->offset += (uint64_t) done;
    }
    if (fails) {
        errno = j->fault.number;
        done = -1;
    }
    give_recorder(j);
    return done;
}

int64_t file_journal_pwrite_call(int fd, const void *data, size_t size, int64_t offset)
{
    struct file_journal *j = take_recorder();
    const struct live_fd *f = j == NULL ? NULL : fd_find(j, fd);
    bool fails = f != NULL && strikes(j, FILE_CALL_WRITE);
    int64_t done = syscall(SYS_pwrite64, fd, data, fails ? size / 3 / 512 * 512 : size, offset);
    if (f != NULL && done > 0) {
        event_write(j, f->node, (uint64_t) offset, data, (size_t) done);
        j->events[j->events_count - 1].in_place = true;
    }
    if (fails) {
        errno = j->fault.number;
        done = -1;
    }
    if (j != NULL) {
        give_recorder(j);
    }
    return done;
}

int file_journal_sync_call(int fd, bool data_only)
{
    struct file_journal *j = take_recorder();
    long call = data_only ? SYS_fdatasync : SYS_fsync;
    if (j == NULL) {
        return (int) syscall(call, fd);
    }
    int rc = -1;
    const struct live_fd *f = fd_find(j, fd);
    if (f != NULL && strikes(j, FILE_CALL_SYNC)) {
        (void) event_add(j, FILE_SYNC_FAILED, f->node);
        errno = j->fault.number;
    } else {
        rc = (int) syscall(call, fd);
        if (rc == 0 && f != NULL) {
            (void) event_add(j, FILE_SYNC, f->node);
        }
    }
    give_recorder(j);
    return rc;
}

/* Notes a name that a file or directory had. */
static struct file_event *note_gone(struct file_journal *j, enum file_event_kind kind,
                                    const struct place *p)
{
    ASSERT(p->node != NOWHERE);
    struct file_event *e = event_add(j, kind, p->node);
    e->dir = p->dir;
    e->name = xstrdup(p->name);
    return e;
}

int file_journal_rename_call(int directory, const char *from, const char *to)
{
    struct file_journal *j = take_recorder();
    if (j == NULL) {
        return (int) syscall(SYS_renameat, directory, from, directory, to);
    }
    const struct place a = place_of(j, directory, from);
    const struct place b = place_of(j, directory, to);
    int rc = -1;
    ASSERT((a.dir == NOWHERE) == (b.dir == NOWHERE));
    if (a.dir != NOWHERE && strikes(j, FILE_CALL_RENAME)) {
        errno = j->fault.number;
    } else {
        rc = (int) syscall(SYS_renameat, directory, from, directory, to);
        if (rc == 0 && a.dir != NOWHERE) {
            struct file_event *e = note_gone(j, FILE_RENAME, &a);
            e->to_dir = b.dir;
            e->to_name = xstrdup(b.name);
            if (b.node != NOWHERE) {
                j->nodes[b.node].inode = 0;
            }
        }
    }
    give_recorder(j);
    return rc;
}

int file_journal_unlink_call(int directory, const char *path, int flags)
{
    struct file_journal *j = take_recorder();
    if (j == NULL) {
        return (int) syscall(SYS_unlinkat, directory, path, flags);
    }
    const struct place p = place_of(j, directory, path);
    int rc = (int) syscall(SYS_unlinkat, directory, path, flags);
    if (rc == 0 && p.dir != NOWHERE) {
        (void) note_gone(j, FILE_UNLINK, &p);
        j->nodes[p.node].inode = 0;
    }
    give_recorder(j);
    return rc;
}

int file_journal_mkdir_call(const char *path, uint32_t mode)
{
    struct file_journal *j = take_recorder();
    if (j == NULL) {
        return (int) syscall(SYS_mkdirat, AT_FDCWD, path, mode);
    }
    const struct place p = place_of(j, AT_FDCWD, path);
    int rc = -1;
    if (p.dir != NOWHERE && strikes(j, FILE_CALL_CREATE)) {
        errno = j->fault.number;
    } else {
        rc = (int) syscall(SYS_mkdirat, AT_FDCWD, path, mode);
        if (rc == 0 && p.dir != NOWHERE) {
            struct stat st;
            int found = stat(path, &st);
            ASSERT(found == 0);
            (void) link_new(j, p.dir, p.name, true, (uint64_t) st.st_ino);
        }
    }
    give_recorder(j);
    return rc;
}

int file_journal_close_call(int fd)
{
    struct file_journal *j = take_recorder();
    if (j == NULL) {
        return (int) syscall(SYS_close, fd);
    }
    if (fd >= 0 && fd < FDS_MAX) {
        j->fds[fd].inode = 0;
    }
    int rc = (int) syscall(SYS_close, fd);
    give_recorder(j);
    return rc;
}

void file_journal_refuse(int fd)
{
    struct file_journal *j = take_recorder();
    if (j != NULL) {
        ASSERT(fd_find(j, fd) == NULL);
        give_recorder(j);
    }
}

/* ---- beginning and end ---- */

/* The journal that file_journal_start makes; nftw hands on no context. */
static struct file_journal *scanner;

/* Notes what was there before: directories come before what is in them. */
static int scan_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    struct file_journal *j = scanner;
    const bool is_dir = type == FTW_D;
    const size_t size = is_dir ? 0 : (size_t) st->st_size;
    uint32_t dir = ftw->level == 0 ? ROOT : place_of(j, AT_FDCWD, path).dir;
    uint32_t node = link_new(j, dir, path + ftw->base, is_dir, (uint64_t) st->st_ino);
    if (size > 0) {
        uint8_t *data = xmalloc(size);
        int fd = (int) syscall(SYS_openat, AT_FDCWD, path, O_RDONLY | O_CLOEXEC, 0);
        ssize_t n = read(fd, data, size);
        ASSERT(n >= 0 && (size_t) n == size);
        event_write(j, node, 0, data, size);
        free(data);
        (void) syscall(SYS_close, fd);
    }
    return 0;
}

struct file_journal *file_journal_start(const char *root)
{
    struct stat st;
    ASSERT(recorder == NULL);
    struct file_journal *j = xcalloc(1, sizeof *j);
    int rc = pthread_mutex_init(&j->lock, NULL);
    ASSERT(rc == 0);
    rc = stat(root, &st);
    ASSERT(rc == 0);
    j->device = (uint64_t) st.st_dev;
    scanner = j;
    rc = nftw(root, scan_one, SCAN_FDS_MAX, FTW_PHYS);
    ASSERT(rc == 0);
    (void) event_add(j, FILE_SETTLED, ROOT);
    __atomic_store_n(&recorder, j, __ATOMIC_RELEASE);
    return j;
}

void file_journal_stop(struct file_journal *j)
{
    ASSERT(recorder == j);
    __atomic_store_n(&recorder, NULL, __ATOMIC_RELEASE);
}

void file_journal_free(struct file_journal *j)
{
    if (j == NULL) {
        return;
    }
    ASSERT(recorder != j);
    for (uint32_t i = 0; i < j->events_count; i++) {
        free(j->events[i].name);
        free(j->events[i].to_name);
        free(j->events[i].data);
    }
    free(j->nodes);
    free(j->events);
    int rc = pthread_mutex_destroy(&j->lock);
    ASSERT(rc == 0);
    free(j);
}

void file_journal_fail(struct file_journal *j, struct file_fault fault)
{
    pthread_mutex_lock(&j->lock);
    ASSERT(!j->struck);
    j->armed = true;
    j->fault = fault;
    pthread_mutex_unlock(&j->lock);
}

bool file_journal_disarm(struct file_journal *j, struct file_fault *ret_fault)
{
    pthread_mutex_lock(&j->lock);
    bool armed = j->armed;
    j->armed = false;
    if (armed) {
        *ret_fault = j->fault;
    }
    pthread_mutex_unlock(&j->lock);
    return armed;
}

bool file_journal_struck(struct file_journal *j, uint32_t *ret_events)
{
    pthread_mutex_lock(&j->lock);
    bool struck = j->struck;
    *ret_events = j->struck_at;
    pthread_mutex_unlock(&j->lock);
    return struck;
}

uint32_t file_journal_count(struct file_journal *j)
{
    pthread_mutex_lock(&j->lock);
    uint32_t count = j->events_count;
    pthread_mutex_unlock(&j->lock);
    return count;
}

const struct file_event *file_journal_event(const struct file_journal *j, uint32_t i)
{
    ASSERT(recorder != j && i < j->events_count);
    return &j->events[i];
}

uint32_t file_journal_nodes(const struct file_journal *j)
{
    return j->nodes_count;
}

bool file_journal_quiet_since(struct file_journal *j, uint32_t n)
{
    const int me = file_journal_thread();
    bool quiet = true;
    pthread_mutex_lock(&j->lock);
    for (uint32_t i = n; i < j->events_count; i++) {
        quiet = quiet && j->events[i].thread != me;
    }
    pthread_mutex_unlock(&j->lock);
    return quiet;
}
