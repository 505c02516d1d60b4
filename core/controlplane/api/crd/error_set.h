/* A multiset of field errors in which list indexes are ignored, since an edit moves elements. */
#ifndef API_CRD_ERROR_SET_H
#define API_CRD_ERROR_SET_H

#include "controlplane/api/field.h"

struct error_set {
    struct error_set_entry *entries;
    size_t count;
};

/* In the arena of the errors; empty when out of memory. */
struct error_set error_set_of(const struct field_errors *errors);
/* Removes one error that equals wanted. False: none is left. */
bool error_set_take(struct error_set *set, const struct field_error *wanted);

#endif
