/*
 * A write as webhooks and policies see it, and which of them it concerns. Texts and trees live in
 * the arena of the write.
 */
#ifndef API_ADMISSION_MATCH_H
#define API_ADMISSION_MATCH_H

#include "controlplane/api/write.h"
#include "kube/cel/cel.h"

/* What the policies of one pass share. Each part is made on first use, in the write's arena. */
struct match_memo {
    const struct json *namespace, *shown_namespace;
    struct json *request;
    const struct schema_resource *request_as;
    struct match_param {
        struct match_param *next;
        const struct store_value *stored;
        const struct schema_resource *as;
        struct json *object;
    } *params;
};

struct hook_request {
    struct write *w;
    const char *operation;                  /* CREATE, UPDATE, DELETE, CONNECT */
    const struct schema_resource *resource; /* as asked for, with its subresource */
    struct str ns, name;                    /* ns of a namespace: itself */
    struct json *object, *old;              /* of the resource's kind; NULL: there is none */
    const struct schema_resource *changed_as; /* not NULL: a mutation has left object in this version */
    bool owns_object;                       /* it is a copy, which match_change may overwrite */
    struct match_memo *memo;                /* or NULL */
};

/* Their own configuration concerns neither webhooks nor policies. */
bool match_exempt(const struct hook_request *q);

/*
 * matchPolicy, namespaceSelector, objectSelector and the rules (`rules` of a webhook;
 * `resourceRules` and `excludeResourceRules` of a policy, where no rules are all of them). 1 and the
 * resource as which the object is shown, 0, or -E_NOT_FOUND: the namespace is gone.
 */
int match_resources(const struct hook_request *q, const struct json *match, const char *rules,
                    const struct schema_resource **ret_as) MUST_CHECK;
/* The object and the old one in the version of an equivalent resource; NULL stays NULL. Consecutive
 * mutations of one version need no conversion between them. Errors as for conversion_object. */
int match_convert(struct hook_request *q, struct arena *a, const struct schema_resource *as,
                  struct json **ret_object, struct json **ret_old) MUST_CHECK;
/* Takes what a mutation made of `shown`, a result of match_convert, in a temporary arena. It is defaulted,
 * and pruned unless it is a custom object. A write holds one copy however many mutations there are.
 * 1: q->object has changed; 0; or an error. */
int match_change(struct hook_request *q, struct arena *a, const struct schema_resource *as,
                 const struct json *shown, struct json *made, struct err *err) MUST_CHECK;
/* After mutations, brings q->object back to the request's version. Errors as for conversion_object. */
int match_convert_back(struct hook_request *q) MUST_CHECK;
/* An AdmissionRequest without uid, object and oldObject. NULL: out of memory. */
struct json *match_request(const struct hook_request *q, const struct schema_resource *as);
/* Of the request: the object itself when it is a namespace, or as stored; NULL: there is none. */
const struct json *match_namespace(const struct hook_request *q);

/* ---- match_scope.c: what expressions see ---- */
enum {
    SCOPE_OBJECT,
    SCOPE_OLD,
    SCOPE_REQUEST,
    SCOPE_AUTHORIZER,
    SCOPE_CHECK,
    SCOPE_WEBHOOK, /* as many do webhooks have */
    SCOPE_NAMESPACE = SCOPE_WEBHOOK,
    SCOPE_VARIABLES,
    SCOPE_PLAIN, /* a policy without parameters */
    SCOPE_PARAMS = SCOPE_PLAIN,
    SCOPE__COUNT
};
extern const struct cel_variable match_variables[SCOPE__COUNT];

/* What the expressions of a policy see. `variables` has those that were added before, each of the type
 * that its expression has. It stays where it is; most: how many may be added. -E_NOMEM. */
struct match_env {
    struct cel_variable at[SCOPE__COUNT];
    struct cel_type own;
    struct cel_field *fields;
    struct cel_env env;
};
int match_env_init(struct match_env *x, struct arena *a, bool params, size_t most) MUST_CHECK;
void match_env_add(struct match_env *x, struct str name, const struct cel_program *program);

struct match_scope {
    const struct hook_request *q;
    struct cel_run run;
    struct cel_value values[SCOPE__COUNT];
    struct cel_authorizer authorizer;
    struct cel_check check;
};
/* For an object shown as `as`. Expressions allocate from the arena.
 * The scope must stay where it is. -E_NOMEM, -E_INVALID. */
int match_scope_init(struct match_scope *s, struct arena *a, const struct hook_request *q,
                     const struct schema_resource *as, struct json *object, struct json *old,
                     struct err *err) MUST_CHECK;

struct match_condition {
    const char *name;
    const struct cel_program *program; /* NULL: does not compile */
    const char *problem;
};
struct match_conditions {
    struct match_condition *at;
    size_t count;
};
/* variables: how many of match_variables they may use. */
int match_conditions_read(struct arena *a, const struct json *list, size_t variables,
                          struct match_conditions *ret) MUST_CHECK;
/* 1 all hold, 0 one does not, -E_INVALID: err says what failed. */
int match_conditions_hold(const struct match_conditions *c, struct match_scope *s,
                          struct err *err) MUST_CHECK;

#endif
