/*
 * The types and validation rules of Gateway API v1.6, from which gateway_api.c builds schemas. JSON
 * is written with ' for ". A type is one of:
 *
 *   NAME               a row of gateway_types
 *   {...}              a schema in JSON
 *   A|B                one of these strings
 *   [MIN-MAX,KEY]TYPE  a list, in which each KEY occurs once; KEY * makes a set. Each part is
 * optional. <MAX>TYPE          a map FIELD FIELD ...    an object. A field is NAME:TYPE, NAME!:TYPE
 * if required, or NAME:TYPE=DEFAULT.
 */
#ifndef SCHEMA_GATEWAY_TYPES_H
#define SCHEMA_GATEWAY_TYPES_H

struct gateway_type {
    const char *name, *is;
    const char *pattern;
    const char *more; /* further keywords, as a JSON object */
};

struct gateway_rule {
    const char *types; /* names, separated by spaces */
    const char *rule, *message;
};

/* Both end with an empty row. */
extern const struct gateway_type gateway_types[];
extern const struct gateway_rule gateway_rules[];

#define GATEWAY_LABEL     "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
#define GATEWAY_DOMAIN    GATEWAY_LABEL "([.]" GATEWAY_LABEL ")*"
#define GATEWAY_HOSTNAME  "^([*][.])?" GATEWAY_DOMAIN "$"
#define GATEWAY_SHORT_KEY "([A-Za-z0-9][-A-Za-z0-9_.]{0,61})?[A-Za-z0-9]"

#endif
