/* Rules for each container of a pod. See pod_rules.h. */
#include "controlplane/api/kinds/pods/pod_rules_int.h"
#include "controlplane/api/kinds/unique.h"
#include "lib/codec/names.h"

enum { RESTART_RULES_MAX = 20, EXIT_CODES_MAX = 255, CLAIMS_LISTED_MAX = 32 };

/* An absent value is reported as an unsupported empty one. */
static void check_member(struct field_errors *e, const struct field *f, const struct json *object,
                         const char *name, const char *const *allowed)
{
    const struct json *value = json_get(object, name);
    if (json_absent(value))
        field_unsupported(e, FIELD(f, name), STR(""), allowed);
    field_check_choice(e, FIELD(f, name), value, allowed);
}

static void check_restart_rule(struct field_errors *e, const struct field *f,
                               const struct json *rule)
{
    static const char *const actions[] = {"Restart", "RestartAllContainers", NULL};
    static const char *const operators[] = {"In", "NotIn", NULL};
    const struct field *at = FIELD(f, "exitCodes");
    const struct json *codes = json_get(rule, "exitCodes");
    const uint32_t count = json_count(json_get(codes, "values"));
    check_member(e, f, rule, "action", actions);
    if (json_absent(codes))
        field_required(e, at, "must be specified");
    else
        check_member(e, at, codes, "operator", operators);
    if (count > EXIT_CODES_MAX)
        field_too_many(e, FIELD(at, "values"), count, EXIT_CODES_MAX);
}

/* KEP-5307 */
void container_check_restart_rules(struct pod_check *p, const struct container_at *c)
{
    const struct field *f = FIELD(c->field, "restartPolicyRules");
    const struct json *rules = json_get(c->json, "restartPolicyRules");
    int64_t i = 0;
    if (!json_count(rules))
        return;
    if (c->kind == CONTAINER_EPHEMERAL) {
        field_forbidden(p->errors, f, "cannot be set for an Ephemeral Container");
        return;
    }
    if (json_absent(json_get(c->json, "restartPolicy")))
        field_required(p->errors, FIELD(c->field, "restartPolicy"),
                       "must specify restartPolicy when restart rules are used");
    if (json_count(rules) > RESTART_RULES_MAX)
        field_too_many(p->errors, f, json_count(rules), RESTART_RULES_MAX);
    for (const struct json *rule = json_first(rules); rule; rule = rule->next, i++)
        check_restart_rule(p->errors, FIELD_AT(f, i), rule);
}

/* KEP-1287 */
void container_check_resize_policy(struct pod_check *p, const struct container_at *c)
{
    const struct field *f = FIELD(c->field, "resizePolicy");
    int64_t i = 0;
    for (struct json *x = json_first(json_get(c->json, "resizePolicy")); x; x = x->next, i++) {
        const struct str policy = json_path_str(x, "restartPolicy");
        if (!str_is(policy, "NotRequired") &&
            str_is(json_path_str(p->spec, "restartPolicy"), "Never"))
            field_invalid_str(p->errors, f, policy,
                              "must be 'NotRequired' when pod `restartPolicy` is 'Never'");
        if (str_is(policy, "RestartContainer") && c->kind == CONTAINER_INIT &&
            !str_is(json_path_str(c->json, "restartPolicy"), "Always"))
            field_invalid_str(
                p->errors, FIELD(FIELD_AT(f, i), "restartPolicy"), policy,
                "must not be set to 'RestartContainer' for non-sidecar initContainers");
    }
}

static void report_unknown_claim(struct pod_check *p, const struct field *f, struct str name)
{
    CLEANUP_BUF struct buf text;
    const struct json *claim = json_first(json_get(p->spec, "resourceClaims"));
    buf_init(&text, 4096);
    buf_printf(&text,
               "Not found: \"" STR_FMT "\": must be one of the names in pod.spec.resourceClaims%s",
               STR_ARG(name), claim ? ":" : " which is empty");
    for (int i = 0; claim && i < CLAIMS_LISTED_MAX && !text.failed; claim = claim->next, i++)
        buf_printf(&text, " %s%s", json_path_cstr(claim, "name"), claim->next ? "," : "");
    if (claim || text.failed)
        field_not_found(p->errors, f, name);
    else
        field_add(p->errors, f, "FieldValueNotFound",
                  arena_strdup(p->errors->arena, buf_cstr(&text)));
}

/* A container uses a whole ResourceClaim of the pod, or distinct requests of it (KEP-4381). */
void container_check_claims(struct pod_check *p, const struct container_at *c)
{
    static const char *const lists[] = {"resourceClaims", NULL};
    struct field_errors *e = p->errors;
    CLEANUP_UNIQUE struct unique names = {0};
    CLEANUP_UNIQUE struct unique uses = {0};
    int64_t i = 0;
    for (struct json *x = json_first(json_path(c->json, "resources.claims")); x; x = x->next, i++) {
        const struct field *f = FIELD_AT(FIELD(FIELD(c->field, "resources"), "claims"), i);
        const struct str name = json_path_str(x, "name"), request = json_path_str(x, "request");
        struct str use = name;
        if (!name.n) {
            field_required(e, f, NULL);
            continue;
        }
        if (request.n) {
            field_check_name(e, FIELD(f, "request"), request, names_dns1123_label);
            use = str_of(
                arena_printf(e->arena, STR_FMT "/" STR_FMT, STR_ARG(name), STR_ARG(request)));
        }
        if (!unique_add(e->arena, &names, name) && (!request.n || map_has(&uses.map, name)))
            field_duplicate(e, f, name);
        else if (!unique_add(e->arena, &uses, use))
            field_duplicate(e, f, use);
        if (!pod_check_find(p, &p->claims, lists, name))
            report_unknown_claim(p, f, name);
    }
}

void pod_check_claims(struct pod_check *p)
{
    container_check_claims(p, &(struct container_at){.field = p->spec_field, .json = p->spec});
}

static const char *no_parent_rule(struct str path)
{
    for (struct str part; str_split(&path, '/', &part);)
        if (str_is(part, ".."))
            return "must not contain '..'";
    return NULL;
}

static void check_required(struct field_errors *e, const struct field *f, const struct json *object,
                           const char *name, const char *(*rule)(struct str))
{
    const struct str value = json_path_str(object, name);
    if (value.n)
        field_check_name(e, FIELD(f, name), value, rule);
    else
        field_required(e, FIELD(f, name), NULL);
}

/* KEP-3721 */
void container_check_env_files(struct pod_check *p, const struct container_at *c)
{
    static const char *const lists[] = {"volumes", NULL};
    int64_t i = 0;
    for (const struct json *v = json_first(json_get(c->json, "env")); v; v = v->next, i++) {
        const struct json *ref = json_get(json_get(v, "valueFrom"), "fileKeyRef");
        if (json_absent(ref))
            continue;
        const struct field *f =
            FIELD(FIELD(FIELD_AT(FIELD(c->field, "env"), i), "valueFrom"), "fileKeyRef");
        const struct str name = json_path_str(ref, "volumeName");
        const struct json *volume = pod_check_find(p, &p->volumes, lists, name);
        check_required(p->errors, f, ref, "key", env_name_rule);
        check_required(p->errors, f, ref, "volumeName", names_dns1123_label);
        check_required(p->errors, f, ref, "path", no_parent_rule);
        if (!volume)
            field_not_found(p->errors, FIELD(f, "volumeName"), name);
        else if (json_absent(json_get(volume, "emptyDir")))
            field_invalid_str(p->errors, FIELD(f, "volumeName"), name,
                              "referenced volume must be of type emptyDir");
    }
}

void container_check_user_namespace(struct pod_check *p, const struct container_at *c)
{
    if (json_count(json_get(c->json, "volumeDevices")) &&
        !json_path_bool(p->spec, "hostUsers", true))
        field_forbidden(p->errors, FIELD(c->field, "volumeDevices"), "when `hostUsers` is false");
}

/* Init containers run in turn, so each can conflict only with itself. */
void container_check_init_ports(struct pod_check *p, const struct container_at *c)
{
    CLEANUP_UNIQUE struct unique seen = {0};
    if (c->kind == CONTAINER_INIT)
        container_host_ports_validate(p->errors, c->field, c->json, &seen);
}
