/*
 * One create or update while it is decided: what kinds and admission see. Everything lives in the
 * request's work arena.
 */
#ifndef API_WRITE_H
#define API_WRITE_H

#include "controlplane/api/field.h"
#include "controlplane/api/request.h"

struct hook_run;

struct write {
    struct api_request *r;
    struct api *api;
    struct arena *a;
    const struct kind *kind;
    const struct schema_resource *resource; /* whose form object has: of the main resource */
    struct str ns, name;
    struct str key;
    struct json *object;         /* new state */
    struct json *old;            /* NULL on create */
    struct store_value *current; /* referenced; NULL on create */
    struct str current_text;
    const char *subresource;     /* "" or "status" ... */
    bool is_create, is_delete;
    bool applied; /* by server-side apply: managedFields are done */
    struct field_errors errors;
    int64_t now_us;
    char now[40]; /* as metav1.Time */
    size_t compare_count, op_count;
    /* Of compares and ops, before those that charge quotas; and how often they were taken anew. */
    size_t own_compares, own_ops;
    unsigned charges;
    uint64_t policy_cost; /* of CEL, since it last let other work run */
    struct quota_charge *charged;
    int64_t wanted_revision; /* that the client says it changes; 0: whatever there is */
    bool generated_name;
    bool took_labels; /* a Job had none, and got its template's */
    bool
        chose; /* something free was taken (a name, an address): a conflict means to choose again */
    int status;        /* HTTP status of success */
    struct buf stored; /* the new state; empty when the object is removed */
    bool removes;      /* this update takes the last hold off an object being deleted */
    void (*on_done)(struct write *w, struct str stored, int64_t revision); /* answers */
    void (*again)(struct api_request *r); /* from the start, on a conflict or after a conversion */
    struct hook_run *hooks;               /* webhooks that it goes through, or NULL */
    /* What admission sees instead of object and old (a Binding, a Scale), and how what it made of
     * that comes into object. NULL: the object itself. */
    struct json *view, *old_view;
    void (*take_view)(struct write *w);
    /* Completes the views before mutating or validating admission, if there is any. nonzero: answered. */
    int (*show_view)(struct write *w, bool mutating);
    const char *operation;             /* of hooks_ask */
    void (*asked)(struct write *w);
    /* Of the same command, behind the object's own. */
    struct store_compare *compares;
    struct store_op *ops;
    size_t compare_room, op_room;
};

/* Adds to the command; texts must live in the arena. Too many: an internal error in errors. */
void write_compare(struct write *w, struct str key, int64_t revision);
void write_compare_value(struct write *w, struct str key, struct str value);
void write_put(struct write *w, struct str key, struct str value);
void write_remove(struct write *w, struct str key);
bool write_is_full(const struct write *w); /* of compares or of ops */
/* Sends the command: the object's own op, if the object is unchanged, and what was added. Takes
 * over own.attached. nonzero: answered. */
int write_submit(struct write *w, struct store_op own,
                 void (*on_stored)(struct api_request *r, const struct store_result *result));

/* ---- the steps ---- */
/* A write of r in its (cleared) work arena; NULL: answered. Freed by write_done. */
struct write *write_new(struct api_request *r, const struct schema_resource *main_resource,
                        struct str ns, struct str name);
int write_load(struct write *w); /* old and current; a step, which resumes with w->again */
/* Takes w->object through defaults, admission and validation to the store; answers through on_done,
 * or with an error. again: what to do on a conflict when the client named no revision. */
void write_decide(struct write *w);
/* Reads the body as the kind the resource speaks. nonzero: answered. */
int body_read(struct api_request *r, struct arena *a, const struct schema_resource *res,
              struct json **ret);
/* Parses the body as JSON or YAML without checking its type. */
int body_parse(struct api_request *r, struct arena *a, struct str body,
               struct schema_problems *problems, struct json **ret);
/* Of the kind and version that the resource speaks, or says neither. nonzero: answered. */
int body_check_kind(struct api_request *r, struct arena *a, const struct schema_resource *res,
                    struct json *object);
/* That what was sent names what the URL names. kind: of what is posted there and must have the name; NULL:
 * it may leave it out. nonzero: answered. */
int body_check_names(struct api_request *r, const struct json *sent, const char *kind);
/* An empty managedFields means to reset it; checking would drop it. */
void body_keep_reset(struct arena *a, struct json *object);
void body_warn_retired(struct api_request *r, const struct schema_problems *problems);
enum schema_validation body_validation(const struct api_request *r);
/* A step: w->stored of w->object, in the storage version, and ready to be decoded as w->resource. */
int write_encode(struct write *w, void (*resume)(struct api_request *r)) MUST_CHECK;
/* For the new value; NULL: it is made when it is needed. */
struct companion *write_companion(const struct write *w);
/* For messages: a new object goes by its generateName until mutating admission is over. */
struct str write_shown_name(const struct write *w);
/* Frees what the write holds beside its arena; harmless when there is none. */
void write_done(struct api_request *r);
int fail_invalid(struct write *w);
/* The resource without its subresource. */
const struct schema_resource *resource_main(const struct schema_resource *res);
/* spec of new equals spec of old */
bool write_spec_same(const struct write *w);
const char *write_random_suffix(struct write *w);

/* admission/: changes the object or answers (nonzero). */
int admit(struct write *w);
int admit_result(struct write *w); /* after all that may change the object */
int admit_namespace(struct write *w);
int admit_node_restriction(struct write *w); /* of deletes and TokenRequests too */
int admit_node_taint(struct write *w);
int admit_topology_labels(struct write *w);
int admit_external_ips(struct write *w);
int admit_gateway_addresses(struct write *w);
int admit_owner_references(struct write *w);
int admit_service_account(struct write *w);
int admit_limit_ranger(struct write *w);
int admit_limit_ranger_validated(struct write *w);
int admit_tolerations(struct write *w);
int admit_pod_security(struct write *w);
int admit_priority(struct write *w);
int admit_validated(struct write *w); /* what only judges valid objects */
int admit_default_storage_class(struct write *w);
int admit_default_ingress_class(struct write *w);
int admit_runtime_class(struct write *w);
int admit_runtime_class_validated(struct write *w);
int admit_storage_object_in_use_protection(struct write *w);
int admit_persistent_volume_claim_resize(struct write *w);
/* Last of all, when the object stands: charges it to the quotas of its namespace. */
int admit_resource_quota(struct write *w);

/* meta.c */
void meta_prepare_admission(struct write *w);
void meta_prepare_create(struct write *w);
int meta_check_uid(struct write *w);      /* that it is the object meant; nonzero: answered */
int meta_prepare_update(struct write *w); /* nonzero: answered */
void meta_validate(struct write *w);
void meta_validate_annotations(struct field_errors *e, const struct field *f,
                               const struct json *annotations);
void meta_validate_finalizers(struct write *w, const struct field *f, const struct json *finalizers);
void meta_validate_update(struct write *w);

/* eviction.c: a request that delete.c carries out */
void eviction_handle(struct api_request *r);
bool eviction_is(const struct api_request *r);
int eviction_admit(struct write *w); /* by disruption budgets; nonzero: answered */
void eviction_mark(struct write *w); /* the pod that stays until its grace period is over */
void eviction_answer(struct api_request *r);

/* options.c. nonzero: answered. */
int options_check_query(struct api_request *r); /* of any write; sets r->dry_run */
/* DeleteOptions.dryRun: a list, or NULL. */
int options_take_dry_run(struct api_request *r, const struct json *values);
int options_check_propagation(struct api_request *r, struct str policy);
int manager_check_options(struct api_request *r, bool applying);
/* 422: an option is not acceptable. reason: of the cause ("FieldValueInvalid"). message NULL: no memory. */
int fail_option(struct api_request *r, const char *field, const char *reason, const char *message);

/* manager.c: field managers. The first two are steps, which resume with w->again. */
/* managedFields after an update; sent: what the request held, or NULL. */
int manager_track(struct write *w, const struct json *sent);
/* Server-side apply: w->object from w->old (NULL: there is none) and config, of the main kind. */
int manager_apply(struct write *w, const struct json *config);
/* A show_view for an object that is posted to a subresource: its namespace and its managedFields. */
int manager_show_posted(struct write *w, bool mutating);
/* Is there nothing to write? */
bool manager_unchanged(struct write *w);

/* patch.c */
bool patch_is_apply(const struct api_request *r);
/* Reads what is to be applied, of the kind that the resource speaks. nonzero: answered. */
int patch_read_config(struct api_request *r, struct arena *a, const struct schema_resource *res,
                      struct json **ret);
/* Brings what was applied into the form of its kind. nonzero: answered. */
int patch_settle(struct api_request *r, struct arena *a, const struct schema_resource *res,
                 struct json *object);
/* The object of a PATCH from the current one. nonzero: answered. */
int patch_apply(struct api_request *r, struct arena *a, const struct schema_resource *res,
                const struct json *current, struct json **ret);

#endif
