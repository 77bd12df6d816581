/*
 * api_intake.h - lets requests wait on their way in, when taking them at once would cost too much.
 *
 * All connections share what one turn may spend on inflating gzip. Beyond that they take turns, one
 * message each, and are not read meanwhile.
 */
#ifndef SYNOD_KV_API_SHARE_API_INTAKE_H
#define SYNOD_KV_API_SHARE_API_INTAKE_H

#include "kv/api/api.h"

enum { INTAKE_INFLATE_BYTES = 256 * 1024 }; /* in each turn of the loop */

struct api_intake {
    size_t inflate_budget; /* what is left in this turn of the loop */
    struct list inflating; /* of struct api_connection */
};

void api_intake_init(struct api *a);
void api_intake_tick(struct api *a); /* once in each turn of the loop */

/* Lets those go on whose turn it is. It is due at api_intake_deadline, which may be UINT64_MAX. */
void api_intake_work(struct api *a);
uint64_t api_intake_deadline(const struct api *a);

void api_intake_fed(struct api_connection *c); /* bytes have come */
void api_intake_disconnect(struct api_connection *c);

/* Whether the connection must not be read. It becomes dirty when that ends. */
bool api_intake_paused(const struct api_connection *c);

#endif
