/* Normalizes hosts and paths before routing, so that no alternative encoding bypasses a route's
 * access control. */
#ifndef INGRESS_TARGET_H
#define INGRESS_TARGET_H

#include "lib/base/arena.h"

/* A terminated copy in lower case; p is NULL when memory ran out. */
struct str target_lower(struct arena *a, struct str text);
/* A terminated copy of a request target, with escapes for the non-ASCII bytes of its path. Some
 * backends would strip those as whitespace, and read "/admin\xa0" as "/admin". */
struct str target_copy(struct arena *a, struct str target);
/* Of "Host.:80" that is "host". -E_SYNTAX, -E_NOMEM. */
int target_host(struct arena *a, struct str authority, struct str *ret_host) MUST_CHECK;
/* Decoded, with slashes merged and "." and ".." resolved; *ret_dots: it had such a segment.
 * -E_SYNTAX: no path, a bad escape, or a NUL. -E_INVALID: above the root. -E_NOMEM. */
int target_path(struct arena *a, struct str raw, struct str *ret_path, bool *ret_dots) MUST_CHECK;
/* Such a path as servlet containers and Windows read it: a backslash is a slash, and a segment ends
 * at a semicolon. Where that changes nothing it is `path` itself. -E_SYNTAX: it then has "." or
 * "..". -E_NOMEM. */
int target_loose(struct arena *a, struct str path, struct str *ret_path) MUST_CHECK;
/* A decoded text with escapes for all that may not stand in a path, or in a query's value. */
struct str target_escape(struct arena *a, struct str text, bool in_query);

#endif
