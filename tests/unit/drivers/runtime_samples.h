/* Sample values for any row of lib/ipc/runtime_calls.h, generated from its layout. */
#ifndef TESTS_RUNTIME_SAMPLES_H
#define TESTS_RUNTIME_SAMPLES_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/ipc/runtime_msg.h"

#define EDIT(type, pointer) ((struct type *)(uintptr_t)(pointer))

/* Each member has a sample of either variant, and the two differ. */
enum variant { FIRST, SECOND };

struct samples {
    struct arena arena;
    struct buf body; /* what sample_put has encoded */
    unsigned serial; /* makes texts and numbers distinct */
    bool real_descriptors;
};

extern struct samples samples;
extern const char *const message_names[RUNTIME_MSG__COUNT];

/* For cmocka_run_group_tests. */
int samples_init(void **state);
int samples_done(void **state);

void *sample_allocate(size_t size);
bool layout_is(const struct packed_layout *layout, const char *name);

void sample_fill(const struct packed_layout *layout, char *value, size_t count, enum variant v);
void sample_fill_member(const struct packed_member *m, char *value, enum variant v);
/* Changes a sample so that it passes its struct's check, and keeps the variants apart. */
void sample_make_valid(const struct packed_layout *layout, void *value);

bool sample_same(const struct packed_layout *layout, const char *a, const char *b, size_t count);
bool sample_same_member(const struct packed_member *m, const char *in_a, const char *in_b);

struct packed_fds sample_put(const struct packed_layout *layout, const void *value);
int sample_get(const struct packed_layout *layout, struct str bytes, const struct packed_fds *fds,
               void *ret_value);

#endif
