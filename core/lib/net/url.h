/*
 * The decoder of request targets. A server decodes a target once, and authorization, admission,
 * audit and execution all read the result. The rules are those of Go's net/url and of
 * apimachinery's parameter conversion.
 */
#ifndef WIRE_URL_H
#define WIRE_URL_H

#include "lib/base/arena.h"
#include "lib/base/buf.h"

/* Splits "path?query". */
void url_split(struct str target, struct str *ret_path, struct str *ret_query);
/* Everything but unreserved characters becomes %XX. */
void url_encode(struct buf *out, struct str s);

/* ---- paths ---- */

/* One segment that names something. {NULL, 0}: an invalid escape, a NUL, a slash, "." or "..", or
 * out of memory. */
struct str url_decode_segment(struct arena *a, struct str segment);
/* Decodes a whole path, then resolves dot segments and doubled slashes. The result is terminated,
 * begins with a slash, and keeps a final one. -E_BAD_REQUEST, -E_NOMEM. */
int url_path_decode(struct arena *a, struct str raw, struct str *ret_path,
                    struct err *err) MUST_CHECK;
void url_path_encode(struct buf *out, struct str path);

/* ---- queries ---- */

enum { URL_PARAMS = 4096 }; /* a command to execute has a parameter for each word */

struct url_param {
    struct str name, value; /* decoded and terminated; they may contain a NUL */
};

struct url_query {
    struct str text; /* as it was sent */
    struct url_param *params;
    size_t count;
    bool dropped; /* a parameter had an invalid escape or a semicolon, and is left out */
};

#define URL_QUERY_DROPPED "a query parameter has an invalid escape or an unescaped semicolon"

/* text must outlive the result. -E_LIMIT, -E_NOMEM. */
int url_query_parse(struct arena *a, struct str text, struct url_query *ret_query,
                    struct err *err) MUST_CHECK;
/* The first value, or {NULL, 0}. */
struct str url_query_get(const struct url_query *q, const char *name);
/* True if it is present, unless its first value is "0", or "false" in any case. */
bool url_query_flag(const struct url_query *q, const char *name);
/* 1: *value is set; 0: absent, and *value is unchanged. -E_BAD_REQUEST. */
int url_query_int(const struct url_query *q, const char *name, int64_t *value,
                  struct err *err) MUST_CHECK;
/* As url_query_get, for a caller that wants a single value of a query of any length. */
struct str url_query_find(struct arena *a, struct str text, const char *name);
/* Adds a parameter to a target, with "?" or "&". */
void url_query_append(struct buf *target, const char *name, struct str value);

#endif
