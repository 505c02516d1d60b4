/*
 * The schema of keelson.yaml, as one table (config_keys.c). A key's row drives its validation, its
 * error message, its delivery to the roles, `keelson config keys` and the configuration reference.
 *
 * Roles read a value by its path in role_env.settings, always under the key's current name and with
 * enumerated values in canonical case. PID 1 parses nothing, so a value that it needs itself is
 * also stored in a member of struct config.
 */
#ifndef CONFIG_CONFIG_KEYS_H
#define CONFIG_CONFIG_KEYS_H

#include "machine/config/config.h"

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
    CONFIG_ANY,     /* validated only by `check` */
};

/* The argument of a row's `check`. */
struct config_value {
    const struct json *json; /* a failing check may point this at the offending part */
    struct config *config;   /* as parsed so far */
    struct arena *arena;     /* of the tree */
    bool tolerated;          /* a failing check sets this for a mistake of config.tolerated */
    struct err scratch;      /* buffer for a formatted message */
};

struct config_key {
    const char *path; /* "" is the whole file */
    enum config_type type;
    const char *former; /* the last path component in earlier releases; still accepted */
    bool required;      /* if the enclosing object is present */
    bool all_text;      /* CONFIG_ANY: each scalar in it is text */
    bool caseless;      /* CONFIG_TEXT: it has a domain name, and is converted to lower case */
    int64_t min, max;   /* of a number, a text's bytes, or a list's or map's size; max 0: none */
    const char *const *choices;  /* a text's enumerated values (CONFIG_CHOICES) */
    bool (*ok)(struct str text); /* validates a text, or each name of a map */
    const char *expected; /* the message when one of the above fails; NULL: derived from the row */
    /* Runs once all parts of the value are valid. Returns NULL, or the text after "expected". */
    const char *(*check)(struct config_value *v);

    size_t offset, size; /* its member of struct config, an object or list as JSON; size 0: none */
    enum role_socket secret; /* not 0: the member reaches only the roles that have this socket */

    /* What a change through the API takes. These columns cover the row's parts too. Each key has
     * either `restarts` or `fixed`, on its own row or on that of one enclosing object. */
    uint32_t restarts; /* the roles that read it, by 1 << role_id */
    bool fixed;        /* it cannot change on a running node */
    bool cluster_wide; /* it must be the same on all nodes */
    bool addressing;   /* it decides whether other machines can reach this one */
    bool sensitive;    /* not a `secret`, but it may hold credentials: it is never shown */
    bool withheld;     /* `sensitive`, and no role gets it: only setup steps read it */

    const char *preset; /* JSON that roles see when the key is absent; not in lists and maps */
    const char *default_text; /* the default in words, where there is no preset */
    const char *description;  /* NULL for a row that its parent or children describe */
};

extern const struct config_key config_keys[]; /* ends with a row without a path */
/* That column of a key, for a tree that is not normalized yet. */
const char *config_key_former(const char *path);

#endif
