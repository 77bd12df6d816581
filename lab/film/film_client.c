/*
 * film_client.c - the calls of clients in a film, and the words for what they ask.
 *
 * A value of the simulator's clients is a number, a colon and filling: only the number is shown.
 */
#include <ctype.h>
#include <string.h>

#include "base/mem.h"
#include "kv/state/request.h"
#include "lab/film/film_internal.h"
#include "proto/rpc.pb-c.h"

enum { WORD_MAX = 10 };

/* Up to a colon; of a list, the last element. */
static void shorten(ProtobufCBinaryData data, char word[PLAY_LABEL_SIZE])
{
    size_t size = 0;
    for (size_t i = 0; i < data.len && data.data[i] != ':'; i++) {
        if (data.data[i] == ',') {
            size = (size_t) sprintf(word, "…");
        } else if (size < WORD_MAX) {
            word[size++] = isgraph(data.data[i]) ? (char) data.data[i] : '?';
        }
    }
    word[size] = '\0';
}

/* "LeaseGrantRequest" is "lease grant". */
static void name_of(const ProtobufCMessage *message, char name[PLAY_LABEL_SIZE])
{
    size_t size = 0;
    for (const char *c = message->descriptor->short_name;
         *c != '\0' && strcmp(c, "Request") != 0 && size + 2 < PLAY_LABEL_SIZE; c++) {
        if (size > 0 && isupper((unsigned char) *c)) {
            name[size++] = ' ';
        }
        name[size++] = (char) tolower((unsigned char) *c);
    }
    name[size] = '\0';
}

/* A transaction is known by the first thing that it wants to put. */
static const Api__PutRequest *put_of(const ProtobufCMessage *message)
{
    if (message->descriptor == &api__put_request__descriptor) {
        return (const Api__PutRequest *) message;
    }
    const Api__TxnRequest *txn = (const void *) message;
    for (size_t i = 0; message->descriptor == &api__txn_request__descriptor && i < txn->n_success;
         i++) {
        if (txn->success[i]->request_case == API__REQUEST_OP__REQUEST_REQUEST_PUT) {
            return txn->success[i]->request_put;
        }
    }
    return NULL;
}

static struct film_request request_of(struct film *f, uint8_t tag, struct bytes bytes)
{
    struct film_request words = {.op = "refused"};
    struct request request;
    arena_reset(&f->arena);
    if (tag == TAG_LEASE_RENEW) { /* a client and the log have different messages for it */
        return (struct film_request){.op = "lease renew"};
    }
    if (request_decode(tag, bytes, UINT32_MAX, &f->arena, &request) != OK) {
        return words;
    }
    const Api__PutRequest *put = put_of(request.message);
    name_of(request.message, words.op);
    if (put != NULL) {
        shorten(put->key, words.key);
        shorten(put->value, words.value);
    } else if (tag == TAG_RANGE) {
        (void) strcpy(words.op, "get");
        shorten(((const Api__RangeRequest *) request.message)->key, words.key);
    } else if (tag == TAG_DELETE) {
        (void) strcpy(words.op, "del");
        shorten(((const Api__DeleteRangeRequest *) request.message)->key, words.key);
    }
    return words;
}

/* "txn r3=412", "del r3", "lease grant". What has a value may go without its verb. */
static void describe(const struct film_request *q, bool verb, char text[PLAY_TEXT_SIZE])
{
    verb = verb || q->value[0] == '\0';
    (void) snprintf(text, PLAY_TEXT_SIZE, "%s%s%s%s%s", verb ? q->op : "",
                    verb && q->key[0] != '\0' ? " " : "", q->key, q->value[0] == '\0' ? "" : "=",
                    q->value);
}

/* ---- Values ---- */

static void label_commands(struct film *f, const struct value *value, char text[PLAY_LABEL_SIZE])
{
    struct command command;
    size_t cursor = 0;
    char first[PLAY_TEXT_SIZE] = "";
    if (value_next(value, &cursor, &command)) {
        (void) command_open(&command); /* who asks is not shown */
        const struct film_request words = request_of(f, command.tag, command.payload);
        describe(&words, false, first);
        if (words.value[0] != '\0' && strcmp(words.op, "txn") == 0) {
            (void) strcat(first, "?"); /* it may have a condition */
        }
    }
    (void) snprintf(text, PLAY_LABEL_SIZE, value->count > 1 ? "%.14s +%u" : "%.24s", first,
                    value->count - 1);
}

const struct film_label *film_label(struct film *f, const struct value *value)
{
    static const char *const kinds[] = {"noop", "put", "switch", "chunk"};
    struct film_label *l = &f->labels[value->crc % FILM_LABELS];
    struct configuration next;
    if (l->kind != NULL && l->crc == value->crc) {
        return l;
    }
    *l = (struct film_label){.crc = value->crc, .kind = kinds[value->kind]};
    if (value->kind == VALUE_COMMANDS) {
        label_commands(f, value, l->text);
    } else if (value->kind == VALUE_CONFIG && configuration_decode(value->bytes, &next) == OK) {
        (void) snprintf(l->text, sizeof l->text, "#%u: %s", next.number,
                        engine_name(engine_by_id(next.engine)));
    } else {
        (void) strcpy(l->text, value->kind == VALUE_NOOP     ? "no-op"
                               : value->kind == VALUE_CONFIG ? "stop-sign"
                                                             : "rows");
    }
    return l;
}

const struct film_label *film_label_of_crc(const struct film *f, uint32_t crc)
{
    static const struct film_label none = {.kind = ""};
    const struct film_label *l = &f->labels[crc % FILM_LABELS];
    return l->kind != NULL && l->crc == crc ? l : &none;
}

/* ---- Calls ---- */

static void write_call(struct film *f, const struct film_call *c, const char *state,
                       const char *why)
{
    struct reel *r = &f->reel;
    if (c->id + FILM_CALLS <= f->calls_count) {
        return;
    }
    reel_begin(r, 'c', 1 + c->id % FILM_CALLS);
    reel_number(r, "id", c->id);
    reel_text(r, "op", c->request.op);
    reel_number(r, "node", c->node);
    reel_text(r, "key", c->request.key);
    reel_text(r, "value", c->request.value[0] == '\0' ? NULL : c->request.value);
    reel_text(r, "state", state);
    reel_number(r, "begun", c->begun_us);
    reel_number(r, "ended", why == NULL ? UINT64_MAX : f->sim->now_us);
    reel_text(r, "why", why == NULL ? "" : why);
    reel_end(r);
}

void film_called(void *film, const struct run_call *call)
{
    struct film *f = film;
    struct film_call *c = &f->calls[call->client];
    char words[PLAY_TEXT_SIZE];
    *c = (struct film_call){.id = ++f->calls_count,
                            .begun_us = f->sim->now_us,
                            .node = call->node,
                            .writes = call->writes,
                            .request = call->change != NULL
                                           ? (struct film_request){.op = "configure"}
                                           : request_of(f, call->tag, call->request)};
    f->reads += c->writes ? 0 : 1;
    write_call(f, c, "waiting", NULL);
    describe(&c->request, true, words);
    film_say(f, (struct trace_event){.kind = TRACE_REQUEST, .node = c->node}, "",
             "Node %u receives a client request%s: %s%s.",
             c->node, call->again ? " again" : "", words,
             call->local ? ", without a quorum" : "");
}

void film_answered(void *film, uint32_t client, const struct run_answer *answer)
{
    struct film *f = film;
    struct film_call *c = &f->calls[client];
    const struct trace_event event = {.kind = TRACE_REPLY, .node = c->node};
    const char *said = "ok";
    char words[PLAY_TEXT_SIZE];
    if (c->id == 0) {
        return;
    }
    describe(&c->request, true, words);
    if (answer == NULL || answer->err == ERR_TIMEOUT) {
        write_call(f, c, "unknown", "");
        film_say(f, event, "", "A client gets no answer from node %u to %s.", c->node, words);
    } else if (answer->err != OK) {
        write_call(f, c, "refused", err_text(answer->err));
        film_say(f, event, "", "A client's request fails at node %u: %s → %s.", c->node, words,
                 err_text(answer->err));
    } else {
        const Api__RangeResponse *range = (const void *) answer->response;
        const Api__TxnResponse *txn = (const void *) answer->response;
        if (answer->response->descriptor == &api__range_response__descriptor) {
            shorten(range->n_kvs == 0 ? (ProtobufCBinaryData){0} : range->kvs[0]->value,
                    c->request.value);
            said = range->n_kvs == 0 ? "nothing" : c->request.value;
        } else if (answer->response->descriptor == &api__txn_response__descriptor) {
            said = txn->succeeded ? said : "its condition is false";
        }
        write_call(f, c, "ok", "");
        film_say(f, event, "", "Node %u answers a client: %s → %s.", c->node, words, said);
    }
    f->reads -= c->writes ? 0 : 1;
    c->id = 0;
}
