/*
 * tcp_table.c - see tcp_table.h.
 */
#include "net/tcp_table.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "base/err.h"
#include "base/mem.h"
#include "net/listener.h"

/* The columns of /proc/net/tcp, which proc(5) describes. */
enum { COLUMN_LOCAL = 1, COLUMN_REMOTE, COLUMN_STATE, COLUMN_UID = 7, COLUMN_INODE = 9, COLUMNS };
enum { WORD_DIGITS = 8 };

struct tcp_end tcp_end_of(struct sockaddr_in6 address)
{
    struct tcp_end end = {.port = ntohs(address.sin6_port)}; /* IPv4 has its port there, too. */
    listener_unmap(&address);
    ERR_IGNORE(uv_ip_name((const struct sockaddr *) &address, end.host, sizeof end.host));
    return end;
}

static uint16_t read_port(const char *text)
{
    return (uint16_t) strtoul(text + strlen(text) - 4, NULL, 16);
}

/* Reads "0100007F:094B", whose host is one or four words in this machine's byte order. */
static struct tcp_end read_end(const char *text)
{
    const size_t digits = strcspn(text, ":");
    struct sockaddr_in6 address = {.sin6_family = AF_INET6, .sin6_port = htons(read_port(text))};
    address.sin6_addr.s6_addr16[5] = 0xffff; /* A single word completes ::ffff:A. */
    for (size_t i = digits == WORD_DIGITS ? 3 : 0; i < 4; i++, text += WORD_DIGITS) {
        char word[WORD_DIGITS + 1] = "";
        memcpy(word, text, WORD_DIGITS);
        address.sin6_addr.s6_addr32[i] = (uint32_t) strtoul(word, NULL, 16);
    }
    return tcp_end_of(address);
}

/* Returns false unless the line shows a socket at this local port. */
static bool read_row(char *line, uint16_t port, struct tcp_row *ret_row)
{
    const char *columns[COLUMNS];
    for (size_t i = 0; i < COLUMNS; i++) {
        columns[i] = strtok_r(line, " ", &line);
        if (columns[i] == NULL || strcmp(columns[0], "sl") == 0) {
            return false;
        }
    }
    if (read_port(columns[COLUMN_LOCAL]) != port) {
        return false;
    }
    *ret_row = (struct tcp_row) {
        .local = read_end(columns[COLUMN_LOCAL]),
        .remote = read_end(columns[COLUMN_REMOTE]),
        .state = (uint8_t) strtoul(columns[COLUMN_STATE], NULL, 16),
        .uid = (uint32_t) strtoul(columns[COLUMN_UID], NULL, 10),
        .closed = strcmp(columns[COLUMN_INODE], "0") == 0,
    };
    return true;
}

bool tcp_table_find(uint16_t port, bool (*matches)(const struct tcp_row *row, void *ctx), void *ctx)
{
    static const char *const tables[] = {"/proc/net/tcp", "/proc/net/tcp6"};
    bool found = false;
    for (size_t i = 0; !found && i < ARRAY_SIZE(tables); i++) {
        char line[512];
        struct tcp_row row;
        FILE *table = fopen(tables[i], "re");
        if (table == NULL) {
            continue;
        }
        while (!found && fgets(line, sizeof line, table) != NULL) {
            found = read_row(line, port, &row) && matches(&row, ctx);
        }
        (void) fclose(table); /* Nothing was written. */
    }
    return found;
}
