/*
 * test_signer.h - signatures for tests: a hash of the public key and the text. Anybody could forge
 * one, but another key or another text does not pass.
 */
#ifndef SYNOD_LAB_SUPPORT_TEST_SIGNER_H
#define SYNOD_LAB_SUPPORT_TEST_SIGNER_H

#include "consensus/stop_sign.h"

/* Signs with this key, which it borrows for as long as it is in use. */
struct signer test_signer(struct node_key *key);

#endif
