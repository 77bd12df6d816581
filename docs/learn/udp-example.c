/*
 * udp-example.c - nodes that agree on a number for each word, over UDP (library.md runs them).
 * A client sends "number WORD" to any node, and gets "WORD is 17" once a majority has it on disk.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <poll.h>
#include <search.h>
#include <stdio.h>
#include <synod/consensus/host.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define NEED(condition, ...) ((condition) ? (void) 0 : errx(1, __VA_ARGS__))
enum { WORDS_MAX = 1000000 };
static char words[WORDS_MAX + 1][64]; /* the state, with the C library's hsearch as its index */
static size_t count;
static struct sockaddr_in nodes[1 + HOST_NODES_MAX]; /* by id */
static int udp, journal;

/* The state machine. A word keeps its number, so a client without an answer just asks again. */
static void apply(void *ctx __attribute__((unused)), struct bytes word, struct bytes client)
{
    char *key = words[count], text[100];
    snprintf(key, sizeof *words, "%.*s", (int) word.size, word.data);
    ENTRY *found = hsearch((ENTRY){key, (void *) (count + 1)}, count < WORDS_MAX ? ENTER : FIND);
    count += found != NULL && found->key == key;
    if (!bytes_empty(client)) { /* the number 0 says that the table is full */
        sprintf(text, "%s is %zu\n", key, found == NULL ? 0 : (size_t) found->data);
        sendto(udp, text, strlen(text), 0, (const void *) client.data, (socklen_t) client.size);
    }
}

static void transmit(void *ctx __attribute__((unused)), uint32_t to, struct bytes datagram)
{
    sendto(udp, datagram.data, datagram.size, 0, (void *) &nodes[to], sizeof *nodes); /* or lost */
}

static int store(void *ctx __attribute__((unused)), uint64_t offset, struct bytes record)
{
    bool written = ftruncate(journal, (off_t) offset) == 0 &&
                   write(journal, record.data, record.size) == (ssize_t) record.size;
    return written && fsync(journal) == 0 ? OK : ERR_IO;
}

static uint64_t now_us(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t) t.tv_sec * 1000000 + (uint64_t) t.tv_nsec / 1000;
}

/* Takes a datagram of a node, of a client, or garbage. False: none waits. */
static bool receive(struct host *host)
{
    char in[HOST_DATAGRAM_MAX + 1] = "", word[sizeof *words];
    struct sockaddr from;
    ssize_t size = recvfrom(udp, in, sizeof in - 1, MSG_DONTWAIT, &from, &(socklen_t){sizeof from});
    if (size > 0 && host_receive(host, now_us(), bytes_of(in, (size_t) size)) != OK &&
        sscanf(in, "number %63s", word) == 1) { /* a refused client asks again */
        ERR_IGNORE(host_propose(host, bytes_str(word), bytes_of(&from, sizeof from)));
    }
    return size >= 0;
}

int main(int argc, char **argv)
{
    struct host_options o = {.engine = argv[1], .send = transmit, .store = store, .apply = apply};
    NEED(argc > 4 && argc <= 4 + HOST_NODES_MAX && sscanf(argv[3], "%u", &o.self) == 1 &&
             o.self >= 1 && o.self <= (unsigned) argc - 4,
         "usage: udp-example paxos|multipaxos|raft DIR ID IP:PORT...");
    for (char **arg = argv + 4, ip[16]; *arg != NULL; arg++) {
        uint16_t port;
        struct in_addr a;
        NEED(sscanf(*arg, "%15[^:]:%hu", ip, &port) == 2 && inet_aton(ip, &a), "%s: no IP:PORT",
             *arg);
        nodes[++o.nodes] = (struct sockaddr_in){AF_INET, htons(port), a, {0}};
    }
    udp = socket(AF_INET, SOCK_DGRAM, 0);
    NEED(bind(udp, (void *) &nodes[o.self], sizeof *nodes) == 0, "%s: %m", argv[3 + o.self]);
    int dir = open(argv[2], O_DIRECTORY);
    journal = dir < 0 ? dir : openat(dir, "journal", O_RDWR | O_CREAT | O_APPEND, 0600);
    NEED(journal >= 0 && fsync(dir) == 0, "%s: %m", argv[2]); /* its name must be durable, too */
    /* After a failed write, the cache may hold bytes that the disk lacks. So read the disk. */
    NEED(fsync(journal) == 0 && posix_fadvise(journal, 0, 0, POSIX_FADV_DONTNEED) == 0, "%m");
    size_t size = (size_t) lseek(journal, 0, SEEK_END);
    void *old = mmap(NULL, size + 1, PROT_READ, MAP_PRIVATE, journal, 0); /* mmap refuses 0 */
    NEED(old != MAP_FAILED && hcreate(2 * WORDS_MAX) != 0, "%m");
    struct host *host;
    int wait_ms, rc = host_new(&o, bytes_of(old, size), &host);
    while (rc == OK && (rc = host_run(host, now_us(), &wait_ms)) == OK) {
        poll(&(struct pollfd){.fd = udp, .events = POLLIN}, 1, wait_ms);
        for (int i = 0; i < 64 && receive(host); i++) { /* all of them share one fsync */
        }
    }
    errx(1, "%s node %u in %s: %s", o.engine, o.self, argv[2], err_text(rc));
}
