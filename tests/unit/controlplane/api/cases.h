/* Tables of what a kind refuses. */
#ifndef TESTS_UNIT_API_CASES_H
#define TESTS_UNIT_API_CASES_H

#include "api_fixture.h"

/* Before GCC 13 these are macros, which J would write as numbers. */
#if __GNUC__ < 13 && !defined __clang__
#undef false
#undef true
enum { false, true };
#endif

/* JSON without quoting it for C. */
#define J(...)  J_(__VA_ARGS__)
#define J_(...) #__VA_ARGS__

/* What is wrong with a name in a key of labels: the second fault of an empty one. */
#define NAME_PART                                                                                \
    "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end " \
    "with an alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for " \
    "validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')"
#define LABEL                                                                                      \
    "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and "    \
    "must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used " \
    "for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')"

struct invalid_case {
    const char *object; /* what is sent */
    /* One line a cause: "REASON FIELD: MESSAGE", without the FieldValue before the reason. "": the
     * object is accepted. */
    const char *causes;
};

/* Each is created (dry run); causes are the texts of its warnings, a line for each. */
void check_warned(struct fixture *f, const char *collection, const struct invalid_case *cases);
/* Each is created (dry run) at the collection; ends with a NULL object. */
void check_created(struct fixture *f, const char *collection, const struct invalid_case *cases);
/* Each is a merge patch (dry run) of what is there at path, or of its subresource. */
void check_patched(struct fixture *f, const char *path, const struct invalid_case *cases);

#endif
