/* The CA's part of a KeyRotation's status, and its events. */
#include "controlplane/keys/rotation/ca_controller_int.h"
#include "lib/codec/condition.h"

#define CONDITION "CARotated"

enum { NAMES_IN_MESSAGE = 10, NAMES_IN_STATUS = 1000 };

const char *ca_list_text(struct arena *a, const struct json *list)
{
    const char *text = "";
    uint32_t count = 0;
    for (const struct json *j = json_first(list); j && text && count < NAMES_IN_MESSAGE;
         j = j->next)
        text = arena_printf(a, "%s%s%s", text, count++ ? ", " : "", json_cstr(j));
    if (text && count < json_count(list))
        text = arena_printf(a, "%s and %u more", text, json_count(list) - count);
    return text ? text : "";
}

bool ca_rotation_is_complete(const struct json *rotation)
{
    const struct json *c = condition_find(rotation, CONDITION);
    const bool revoked = str_is(json_path_str(c, "reason"), "Revoked");
    return str_is(json_path_str(c, "status"), "True") &&
           (revoked || !json_path_bool(rotation, "spec.revokePrevious", false));
}

static void set_condition(struct ca_pass *pass, struct json *rotation, const struct ca_progress *p)
{
    if (!cstr_eq(json_path_cstr(condition_find(rotation, CONDITION), "reason"), p->reason))
        plan_event(pass->plan, rotation, p->blocked ? "Warning" : "Normal", p->reason, CA_COMPONENT,
                   p->message);
    const struct condition_update update = {
        .type = CONDITION,
        .status = condition_status(cstr_eq(p->phase, "Complete")),
        .reason = p->reason,
        .message = p->message,
        .generation = json_path_i64(rotation, "metadata.generation", 1),
        .now = plan_now_text(pass->plan)};
    condition_set(pass->arena, json_get(rotation, "status"), &update);
}

static void set_generation(struct arena *a, struct json *ca, const struct ca_generation *g)
{
    uint8_t digest[SHA256_BYTES];
    char hash[JOIN_CA_HASH] = "sha256:";
    if (!g || cert_public_hash(g->ca[CA_CLUSTER].cert_pem, digest, NULL) < 0) {
        json_remove(ca, "generation");
        json_remove(ca, "hash");
        return;
    }
    hex_encode(hash + strlen(hash), digest, sizeof digest);
    json_set_i64(a, ca, "generation", g->number);
    json_set_cstr(a, ca, "hash", hash);
}

/* Only the rotation that created the signing CA lists them. */
static void set_dependents(struct ca_pass *pass, struct json *ca, struct str uid)
{
    struct arena *a = pass->arena;
    const struct ca_set *set = &pass->set;
    const struct json *all = pass->survey.dependents;
    json_remove(ca, "dependents");
    if (!json_count(all) || !str_is(uid, set->at[set->signing].request))
        return;
    struct json *list = json_array_at(a, ca, "dependents");
    const struct json *j = json_first(all);
    for (; j && list && json_count(list) < NAMES_IN_STATUS; j = j->next)
        json_append(a, list, json_clone(a, j));
    const char *rest = j ? arena_printf(a, "and %u more", json_count(all) - NAMES_IN_STATUS) : NULL;
    if (rest)
        json_append(a, list, json_new_cstr(a, rest));
}

void ca_status_write(struct ca_pass *pass, struct json *rotation, const struct ca_progress *p)
{
    struct arena *a = pass->arena;
    struct json *status = json_object_at(a, rotation, "status");
    const struct json *before = json_clone(a, status);
    struct json *ca = json_object_at(a, status, "ca");
    if (a->failed)
        return;
    if (p) {
        json_set_cstr(a, ca, "phase", p->phase);
        set_generation(a, ca, p->generation);
        set_condition(pass, rotation, p);
    }
    set_dependents(pass, ca, json_path_str(rotation, "metadata.uid"));
    const char *path =
        arena_printf(a, CA_ROTATIONS "/%s/status", json_path_cstr(rotation, "metadata.name"));
    if (path && !json_equal(before, status))
        plan_update(pass->plan, path, rotation, pass->controller->rotations);
}
