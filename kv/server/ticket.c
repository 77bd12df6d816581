/*
 * ticket.c - the token of `synod serve --join`, to text and back.
 */
#include "kv/server/ticket.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "base/text/text.h"
#include "base/text/unicode.h"

enum {
    HEAD_SIZE = TLS_SECRET_SIZE + 2,
    CODE_SIZE_MAX = HEAD_SIZE + TICKET_PINS_MAX * TICKET_PIN_SIZE + 4,
    TOKEN_SIZE = 2 * CODE_SIZE_MAX + TICKET_PINS_MAX * ADDRESS_TEXT_SIZE,
};

static const char tls_prefix[] = "tls:";
static const char digits[] = "0123456789abcdefghjkmnpqrstvwxyz"; /* Crockford's */

void ticket_init(struct ticket *t, struct node_key *ret_key)
{
    *t = (struct ticket){0};
    tls_secret_draw(t->secret);
    struct tls_identity *identity = tls_identity_derive(t->secret);
    memcpy(ret_key->bytes, tls_identity_key(identity), NODE_KEY_SIZE);
    tls_identity_free(identity);
}

void ticket_add_member(struct ticket *t, const char *peer, const struct node_key *key)
{
    if (t->pins_count < TICKET_PINS_MAX) {
        memcpy(t->pins[t->pins_count++], key->bytes, TICKET_PIN_SIZE);
        (void) snprintf(t->peers[t->peers_count++].text, ADDRESS_TEXT_SIZE, "%s", peer); /* fits */
    }
}

/* Returns the number of characters. */
static size_t code_encode(const struct ticket *t, char text[TOKEN_SIZE])
{
    uint8_t code[CODE_SIZE_MAX + 1] = {0};
    size_t size = HEAD_SIZE + t->pins_count * TICKET_PIN_SIZE;
    size_t used = 0;
    memcpy(code, t->secret, TLS_SECRET_SIZE);
    enc_put_u32(code + TLS_SECRET_SIZE, t->configuration); /* the pins cover its upper half */
    memcpy(code + HEAD_SIZE, t->pins, size - HEAD_SIZE);
    enc_put_u32(code + size, crc32c(0, code, size));
    for (size_t bit = 0; bit < (size + 4) * 8; bit += 5) {
        text[used++] = digits[(enc_get_u16(code + bit / 8) >> (bit % 8)) & 31];
    }
    return used;
}

static bool code_decode(const char *text, size_t length, struct ticket *t)
{
    uint8_t code[CODE_SIZE_MAX + 2] = {0};
    char again[TOKEN_SIZE];
    size_t size = length * 5 / 8;
    if (size < HEAD_SIZE + TICKET_PIN_SIZE + 4 || size > CODE_SIZE_MAX) {
        return false;
    }
    for (size_t i = 0; i < length; i++) {
        const char *digit = strchr(digits, text[i]);
        uint32_t bits = digit == NULL ? 0 : (uint32_t) (digit - digits) << (i * 5 % 8);
        code[i * 5 / 8] |= (uint8_t) bits;
        code[i * 5 / 8 + 1] |= (uint8_t) (bits >> 8);
    }
    memcpy(t->secret, code, TLS_SECRET_SIZE);
    t->configuration = enc_get_u16(code + TLS_SECRET_SIZE);
    t->pins_count = (uint32_t) (size - HEAD_SIZE - 4) / TICKET_PIN_SIZE;
    memcpy(t->pins, code + HEAD_SIZE, t->pins_count * TICKET_PIN_SIZE);
    /* That checks the length, the digits and the CRC. */
    return code_encode(t, again) == length && memcmp(again, text, length) == 0;
}

static int print_flag(struct buf *out, const char *flag, const char *value)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789@,.:_-";
    int err = value[0] == '\0' ? OK : buf_printf(out, " --%s ", flag);
    for (const char *p = value; *p != '\0' && err == OK; p++) {
        err = buf_printf(out, "%s%c", strchr(plain, *p) == NULL ? "\\" : "", *p);
    }
    return err;
}

int ticket_command(const struct ticket *t, const char *name, const char *peer, const char *client,
                   struct buf *out)
{
    char token[sizeof tls_prefix + TOKEN_SIZE];
    ASSERT(t->pins_count > 0);
    size_t used = (size_t) (stpcpy(token, t->tls ? tls_prefix : "") - token);
    used += code_encode(t, token + used);
    for (uint32_t i = 0; i < t->pins_count; i++) {
        used += (size_t) snprintf(token + used, sizeof token - used, "%c%s", i == 0 ? '@' : ',',
                                  t->peers[i].text);
    }
    int err = buf_printf(out, "synod serve");
    err = err != OK ? err : print_flag(out, "join", token);
    err = err != OK ? err : print_flag(out, "name", name);
    err = err != OK ? err : print_flag(out, "peer", peer);
    return err != OK ? err : print_flag(out, "client", client);
}

/* Undoes what mail, terminals and editors do to a token: drops all spaces, line ends and BOMs, and
 * puts the part before the '@' into lower case. Returns false if it does not fit. */
static bool token_clean(struct bytes given, char *token, size_t room)
{
    size_t size = 0;
    bool code = memchr(given.data, '@', given.size) != NULL;
    while (given.size > 0 && size < room - 1) {
        size_t space = unicode_space(given);
        code = code && given.data[0] != '@';
        if (space == 0) {
            token[size++] = (char) (code ? tolower(given.data[0]) : given.data[0]);
        }
        given = bytes_after(given, space == 0 ? 1 : space);
    }
    token[size] = '\0';
    return given.size == 0;
}

int ticket_parse(const char *token, struct ticket *ret_ticket, struct buf *error)
{
    struct ticket t = {0};
    char clean[TOKEN_SIZE + MEMBERS_MAX * ADDRESS_TEXT_SIZE];
    token = token_clean(bytes_str(token), clean, sizeof clean) ? clean : "";
    const char *at = strchr(token, '@');
    t.tls = at != NULL && strncmp(token, tls_prefix, strlen(tls_prefix)) == 0;
    token += t.tls ? strlen(tls_prefix) : 0;
    bool good = at == NULL || code_decode(token, (size_t) (at - token), &t);
    for (const char *p = at == NULL ? token : at + 1; good; p++) {
        struct address_text host;
        uint16_t port;
        size_t length = strcspn(p, ",");
        good = t.peers_count < MEMBERS_MAX && length < ADDRESS_TEXT_SIZE;
        if (good) {
            memcpy(t.peers[t.peers_count].text, p, length);
            good = address_split(t.peers[t.peers_count++].text, &host, &port) == OK;
        }
        p += length;
        if (good && *p == '\0') {
            *ret_ticket = t;
            return OK;
        }
    }
    /* The line must not show the secret. */
    return TEXT_FAIL(error, ERR_MALFORMED,
                     "the --join token is mistyped or truncated; copy the whole command that "
                     "'synod member' printed; after 'etcdctl member add', give peer addresses of "
                     "members: HOST:PORT[,HOST:PORT...]");
}

bool ticket_pins(const struct ticket *t, const struct node_key *key)
{
    for (uint32_t i = 0; i < t->pins_count; i++) {
        if (memcmp(t->pins[i], key->bytes, TICKET_PIN_SIZE) == 0) {
            return true;
        }
    }
    return false;
}
