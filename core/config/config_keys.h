/*
 * The keys of keelson.yaml as one table (config_keys.c). A row is all there is to a key: it drives
 * the checking, the error message, the value's way to the processes, `keelson config keys` and
 * docs/reference/configuration.md.
 *
 * Roles find a value under its path in role_env.settings. Process 1 parses nothing, so a value that
 * it needs itself is also kept in a member of struct config.
 */
#ifndef CONFIG_CONFIG_KEYS_H
#define CONFIG_CONFIG_KEYS_H

#include "config/config.h"

enum config_type {
    CONFIG_OBJECT,  /* its members are the rows PATH.NAME */
    CONFIG_LIST,    /* its elements are the row PATH[] */
    CONFIG_MAP,     /* the user chooses the names; its values are the row PATH.* */
    CONFIG_TEXT,    /* not empty, without U+0000 */
    CONFIG_BOOL,    /* true or false */
    CONFIG_INTEGER, /* kept as uint64_t */
    CONFIG_NUMBER,  /* JSON_INT or JSON_DOUBLE */
    CONFIG_BYTES,   /* 512Mi; roles see an integer; kept as uint64_t */
    CONFIG_IP,      /* kept as struct net_addr */
    CONFIG_IP_PORT, /* likewise */
    CONFIG_ANY,     /* `check` alone judges it */
};

/* What a row's `check` is given. */
struct config_value {
    const struct json *json; /* a check that objects may point this at the part that is to blame */
    struct config *config;   /* as far as it is read */
    struct arena *arena;     /* of the tree */
    struct err scratch;      /* room for a message that is put together */
};

struct config_key {
    const char *path; /* "" is the whole file */
    enum config_type type;
    bool required; /* wherever the object around it is given */
    int64_t least,
        most; /* of a number, a text's bytes, or the count of a list or map; most 0: any */
    bool (*ok)(struct str text); /* judges a text, or each name of a map */
    const char
        *expected; /* what the user is told when one of the above fails; NULL: made from the type */
    /* Runs when all within the value is right. NULL, or the words that follow "expected". */
    const char *(*check)(struct config_value *v);

    size_t offset, size; /* its member of struct config, an object or list as JSON; size 0: none */
    enum role_socket secret; /* not 0: the member reaches only the roles that have this socket */

    const char
        *preset; /* JSON that roles see when the key is not given; not within lists and maps */
    const char *otherwise; /* for the manual: the default in words, where there is no preset */
    const char *meaning;   /* for the manual; NULL for a row that the rows around it describe */
};

extern const struct config_key config_keys[]; /* ends with a row without a path */

#endif
