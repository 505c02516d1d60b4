/* Admission policies made ready, and their evaluation over one binding and parameter. */
#ifndef API_ADMISSION_POLICY_POLICY_H
#define API_ADMISSION_POLICY_POLICY_H

#include "controlplane/api/admission/webhook/webhook.h"

struct policy_program {
    struct str name, source;          /* name of a variable */
    const struct cel_program *program; /* NULL: does not compile: problem */
    const char *problem;
};

struct policy_validation {
    struct policy_program check, message_of; /* message_of.source empty: none */
    struct str message, reason;
};

struct policy_mutation {
    struct policy_program make; /* gives an Object, or operations */
    bool is_json_patch;
};

struct policy_binding {
    const char *name;
    const struct json *spec;
};

struct policy {
    const char *name;
    const struct json *spec;
    bool ignores_failure, reinvoked;
    const struct json *param_kind; /* NULL: no parameters */
    struct match_conditions conditions;
    struct policy_program *variables, *annotations;
    struct policy_validation *validations;
    struct policy_mutation *mutations;
    struct policy_binding *bindings;
    size_t variable_count, annotation_count, validation_count, mutation_count, binding_count;
};

/* policy_read.c */
int policy_read(struct arena *a, const struct json *object, struct policy *ret) MUST_CHECK;

/* policy_eval.c: one object and parameter with all that expressions see. */
struct policy_run {
    const struct policy *p;
    struct match_scope scope;
    struct cel_value *kept; /* of variables, once computed */
    bool *known;
    struct cel_host host;
    uint64_t left; /* of the budget */
};
/* The run must stay where it is. -E_NOMEM, -E_INVALID. */
int policy_run_init(struct policy_run *e, struct arena *a, const struct policy *p, const struct hook_request *q,
                    const struct schema_resource *as, struct json *object, struct json *old,
                    const struct json *param, struct err *err) MUST_CHECK;
int policy_run_eval(struct policy_run *e, const struct policy_program *p, struct cel_value *ret,
                    struct err *err) MUST_CHECK;

/* refused is called for each validation that does not hold or failed. */
struct policy_refusal {
    const char *message;
    struct str reason; /* empty: Invalid */
    size_t index;      /* of the validation */
    bool denies;       /* whatever the binding's actions are */
};
int policy_eval(const struct policy *p, const struct hook_request *q,
                const struct schema_resource *as, struct json *object, struct json *old,
                const struct json *param,
                void (*refused)(void *ctx, const struct policy_refusal *why), void *ctx) MUST_CHECK;

/* policy_param.c: the parameters of a binding; fn for each, also once with NULL when it has none to
 * name. -E_INVALID: err says why they cannot be found. -E_AGAIN, before any call of fn: they have to
 * be converted. */
int policy_params(const struct policy *p, const struct policy_binding *b,
                  const struct hook_request *q, void (*fn)(void *ctx, const struct json *param),
                  void *ctx, struct err *err) MUST_CHECK;
/* Of spec.paramKind, until the end of this turn of the loop; NULL: it is not served. */
const struct schema_resource *policy_param_resource(struct api *api, struct arena *a,
                                                    const struct json *kind);

#endif
