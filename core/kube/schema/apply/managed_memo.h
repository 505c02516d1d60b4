/*
 * Recent results of managed_update, so that it need not compute them again. The pods of one
 * template, the events of one component and the status updates of all kubelets each give their
 * managers the same few sets of fields.
 *
 * A result is stored under everything that it depends on, and the whole key is compared. A key
 * holds the address of its type, so only the types of the tables may be used. The memo holds at
 * most 4 MiB, and a new result replaces an old one.
 */
#ifndef SCHEMA_APPLY_MANAGED_MEMO_H
#define SCHEMA_APPLY_MANAGED_MEMO_H

#include "kube/schema/apply/fieldset.h"

enum { MANAGED_MEMO_ITEM_BYTES = 16 * 1024 }; /* a larger key and result are not kept */

struct managed_memo { /* all zero: empty */
    struct managed_memo_item **slots;
    uint64_t hits;
};

void managed_memo_clear(struct managed_memo *m);

/* {NULL, 0} if it is not known. Valid until the memo changes. */
struct str managed_memo_get(struct managed_memo *m, struct str key);
/* Without memory it is not kept. */
void managed_memo_put(struct managed_memo *m, struct str key, struct str result);

/* Parts of keys. Different arguments append different bytes. */
void managed_memo_key_set(struct buf *key, const struct fieldset *s);
/* What the set of an object's places depends on: the names and types of all values, and those
 * scalars that may identify an element of a list. */
void managed_memo_key_shape(struct buf *key, const struct json *object);

#endif
