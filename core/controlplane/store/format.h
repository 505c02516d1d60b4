/* The cluster's stored format number, kept in the store under a key that the API does not serve.
 * See lib/release/format_gate.h. Each replica takes a snapshot when it changes, because a release
 * checks it at startup, when a member of a cluster has not applied its log yet. */
#ifndef STORE_FORMAT_H
#define STORE_FORMAT_H

#include "controlplane/store/store.h"
#include "lib/port/stored_format.h"
#include "lib/release/format_gate.h"

/* 1 until it is raised. */
uint32_t store_format(struct store *s);
/* Whether the cluster was created with its current format. */
bool store_format_is_initial(struct store *s);
/* The format that it was created with; 1 if a release before 0.5.0 has raised that. */
uint32_t store_format_initial(struct store *s);
/* -E_UNSUPPORTED, with the remedy: this release cannot read the store's format. */
int store_format_check(struct store *s, struct err *err) MUST_CHECK;
/* For the leader, before its first write: a store that is still empty gets the newest format. */
int store_format_init(struct store *s) MUST_CHECK;
/* Valid as long as the store. */
struct stored_format store_format_port(struct store *s);

#define STORE_FORMAT_KEY "!format"
/* What a value of that key says; NULL: 1. */
uint32_t store_format_of(const struct store_value *v);

#endif
