/* Reading the ingress-nginx annotations of an Ingress. Names are given without their prefix. */
#ifndef CTL_INGRESS_NGINX_INT_H
#define CTL_INGRESS_NGINX_INT_H

#include "controlplane/controllers/ingress/restriction.h"
#include "controlplane/controllers/ingress/routing.h"

struct nginx_reader {
    struct job *job;
    struct nginx out;
    struct json *unread;
    struct json *taken;   /* an array of names, whether the Ingress has them or not */
    bool misplaced;       /* `name` is meant for this controller, but lacks the right prefix */
    const char *name;     /* of the last that was taken, with its prefix */
    bool needs_version_2; /* an older proxy would ignore a restriction */
};

enum nginx_variables {
    NGINX_NO_VARIABLES,
    NGINX_GROUPS,        /* $1 to $9 */
    NGINX_URL_VARIABLES, /* those of kube/machine_api/route_variables.h, except headers and cookies
                          */
    NGINX_ALL_VARIABLES,
};

/* ---- nginx_reader.c. An invalid value is refused, and then counts as absent. ---- */
struct str nginx_take(struct nginx_reader *r, const char *name); /* terminated; empty: absent */
bool nginx_take_bool(struct nginx_reader *r, const char *name, bool otherwise);
int64_t nginx_take_number(struct nginx_reader *r, const char *name, int64_t min,
                          int64_t max); /* 0: absent */
struct str nginx_take_text(struct nginx_reader *r, const char *name, enum nginx_variables allowed);
const char *nginx_take_token(struct nginx_reader *r, const char *name, const char *before,
                             const char *otherwise);
struct str nginx_take_field(struct nginx_reader *r, const char *name, const char *otherwise);
bool nginx_check_variables(struct nginx_reader *r, struct str text, enum nginx_variables allowed);
void nginx_set_list(struct arena *a, struct json *in, const char *member, struct str text);
/* The name of an object of the Ingress's namespace, from NAME or NAMESPACE/NAME. */
const char *nginx_own_name(struct nginx_reader *r, struct str reference);
/* Both report that r->name is not enforced. The first closes what it restricts, the second the
 * Ingress. */
void nginx_refuse(struct nginx_reader *r, const char *why);
void nginx_close(struct nginx_reader *r, const char *why);

/* ---- nginx_auth.c; in this order ---- */
void nginx_read_external_auth(struct nginx_reader *r);
void nginx_read_verification(struct nginx_reader *r);
void nginx_read_passwords(struct nginx_reader *r);

#endif
