/* Finds the resources that use the most of the store's quota, and the largest namespace of each. */
#ifndef STORE_LARGEST_H
#define STORE_LARGEST_H

#include "controlplane/store/store.h"
#include "lib/base/buf.h"

enum { LARGEST_RESOURCES = 3 };

struct largest_prefix {
    char text[STORE_KEY_MAX];
    size_t size;
    uint64_t bytes;
};

struct largest_resource {
    struct largest_prefix all, largest_namespace;
};

/* All-zero before the first step. */
struct largest {
    struct largest_resource found[LARGEST_RESOURCES], resource;
    struct largest_prefix namespace, resume;
    unsigned keys_left;
};

/* Reads a bounded number of keys. 1: call it again; 0: finished; -E_NOMEM. */
int largest_step(struct largest *l, struct store *s) MUST_CHECK;
/* "secrets 52.1 MiB (40.0 MiB in namespace shop), ..." */
void largest_describe(const struct largest *l, struct buf *out);
/* A store_key_resource, as kubectl takes it. */
void largest_put_resource(struct buf *out, struct str prefix);

#endif
