/* Typed accessors for OCI JSON documents. A reader records the first error; later reads return the
 * value of an absent member. `where` is the object's path, for messages. */
#ifndef OCI_READER_H
#define OCI_READER_H

#include "lib/codec/json.h"
#include "lib/port/container.h"

struct oci_reader {
    struct arena *a;
    int rc;
    struct err *err;
};

/* A document, which must be an object. Integers from 2^63 to 2^64-1 become the int64 of the same
 * bits. */
struct json *oci_read_document(struct oci_reader *r, struct str text);

void oci_wrong(struct oci_reader *r, const char *where, const char *name, const char *expected);
/* Refuses the member unless it is absent, empty, zero or false. */
void oci_refuse(struct oci_reader *r, const struct json *o, const char *where, const char *name,
                const char *why);
/* Zeroed room for `count` elements and one more, so that empty lists are not NULL. */
void *oci_room(struct oci_reader *r, size_t count, size_t size);

const char *oci_text(struct oci_reader *r, const struct json *o, const char *where,
                     const char *name);
int64_t oci_number(struct oci_reader *r, const struct json *o, const char *where, const char *name,
                   int64_t otherwise);
int64_t oci_number_in(struct oci_reader *r, const struct json *o, const char *where,
                      const char *name, int64_t least, int64_t most, int64_t otherwise);
bool oci_boolean(struct oci_reader *r, const struct json *o, const char *where, const char *name);
const struct json *oci_array(struct oci_reader *r, const struct json *o, const char *where,
                             const char *name);
const struct json *oci_object(struct oci_reader *r, const struct json *o, const char *where,
                              const char *name);
/* NULL-terminated and never NULL. */
const char *const *oci_texts(struct oci_reader *r, const struct json *o, const char *where,
                             const char *name);
const struct container_pair *oci_pairs(struct oci_reader *r, const struct json *o,
                                       const char *where, const char *name, size_t *ret_count);
/* The index of a text among `known`, which is NULL-terminated; and a list of such as bits. */
unsigned oci_choice(struct oci_reader *r, const struct json *o, const char *where, const char *name,
                    const char *const *known);
unsigned oci_choices(struct oci_reader *r, const struct json *o, const char *where,
                     const char *name, const char *const *known);

/* ---- parts of config.json ---- */
void oci_read_process(struct oci_reader *r, const struct json *process, struct container_spec *s);
/* NULL for none. */
const struct seccomp_profile *oci_read_seccomp(struct oci_reader *r, const struct json *profile);
void oci_read_spec(struct oci_reader *r, const struct json *root, struct container_spec *s);
/* linux.resources as files of cgroup v2 with their values, in the order of writing. cpu_max is
 * what the group has now, for a quota without a period and a period without a quota. */
const struct container_pair *oci_read_limits(struct oci_reader *r, const struct json *resources,
                                             const char *cpu_max, size_t *ret_count);

/* ---- the words that are understood, NULL-terminated ---- */
extern const char *const oci_namespaces[], *const oci_hook_stages[];
extern const char *const oci_seccomp_actions[], *const oci_seccomp_operators[];
extern const char *const oci_seccomp_architectures[], *const oci_seccomp_flags[];

#endif
