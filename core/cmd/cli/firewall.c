/* `keelson firewall confirm`: follows a rollout, and confirms each node that waits for it. The
 * server decides what counts: see controlplane/api/machine/firewall.h. */
#include "cmd/cli/commands.h"
#include "cmd/cli/session.h"
#include "kube/machine_api/machine_configuration.h"

/* The phase Failed outlasts a retry annotation for a moment. */
enum { FAILURE_GRACE_MS = 3000 };

struct rollout {
    struct session *session;
    int64_t began_ms;
    const char *node, *request; /* that waits, in the round's arena; or NULL */
    const struct json *sources; /* the NodeConfigurations of its trial */
    uint64_t attempted;         /* hash of the request of the last attempt */
    struct err obstacle;        /* why the last confirmation was not accepted yet */
};

static void note_waiting(void *ctx, const struct json *machine)
{
    struct rollout *r = ctx;
    if (!node_configuration_awaits_confirmation(machine))
        return;
    r->node = arena_strdup(r->session->arena, json_path_cstr(machine, "metadata.name"));
    r->request =
        arena_strdup(r->session->arena, json_path_cstr(machine, "spec.configuration.request"));
    r->sources = json_clone(r->session->arena, json_path(machine, "status.configuration.sources"));
}

/* Whether one of the trial's NodeConfigurations has been edited or deleted since it began. */
static bool is_outdated(const struct rollout *r, const struct json *list)
{
    for (const struct json *source = json_first(r->sources); source; source = source->next) {
        const struct json *c = json_first(json_get(list, "items"));
        while (c && !str_eq(json_path_str(c, "metadata.uid"), json_path_str(source, "uid")))
            c = c->next;
        if (!c || json_path_str(c, "metadata.deletionTimestamp").n ||
            json_path_i64(c, "metadata.generation", 0) != json_path_i64(source, "generation", 0))
            return true;
    }
    return false;
}

static int confirm(struct session *s, struct rollout *r, bool outdated, struct err *err)
{
    struct json *patch = json_new(s->arena, JSON_OBJECT), *machine;
    json_set_path(s->arena, patch, "spec.configuration.confirmed",
                  json_new_cstr(s->arena, r->request));
    const struct session_request request = {
        .method = "PATCH",
        .path = session_path(s, MACHINE_API "/nodemachines/", r->node, ""),
        .object = patch};
    session_disconnect(s);
    const int rc = session_request(s, &request, &machine, err);
    const bool first = r->attempted != str_hash(str_of(r->request));
    r->attempted = str_hash(str_of(r->request));
    if (rc < 0 && s->status == 409 && first) /* the server always asks for a second connection */
        return 0;
    if (rc < 0 && outdated && (s->status == 403 || s->status == 409)) {
        progress_update(&s->progress, "waiting for %s to end its trial of the earlier rules",
                        r->node);
        return 0;
    }
    if (rc < 0 && s->status == 409) {
        r->obstacle = *err;
        progress_update(&s->progress, "%s: %s", r->node, err->text);
        return 0;
    }
    if (rc == 0 && node_configuration_has_confirmation(machine)) {
        r->obstacle = (struct err){0};
        progress_clear(&s->progress);
        terminal_line(stdout, "Confirmed the firewall of %s.", r->node);
    }
    return rc;
}

static int check_rollout(struct session *s, void *ctx, struct err *err)
{
    struct rollout *r = ctx;
    struct json *list;
    const char *pending = NULL;
    r->node = r->request = NULL;
    int rc = session_each(s, MACHINE_API "/nodemachines", false, note_waiting, r, err);
    if (rc < 0 || (rc = session_get(s, MACHINE_API "/nodeconfigurations", &list, err)) < 0)
        return rc;
    if (r->node && r->request)
        return confirm(s, r, is_outdated(r, list), err);
    for (const struct json *c = json_first(json_get(list, "items")); c; c = c->next) {
        const bool current = json_path_i64(c, "status.observedGeneration", -1) ==
                             json_path_i64(c, "metadata.generation", 0);
        const char *phase = current ? json_path_cstr(c, "status.phase") : "";
        const char *message = current ? json_path_cstr(c, "status.message") : "";
        if (cstr_eq(phase, "Failed") && loop_now_ms(s->loop) - r->began_ms >= FAILURE_GRACE_MS)
            return err_set(err, E_INVALID, "the NodeConfiguration %s has failed: %s%s%s",
                           json_path_cstr(c, "metadata.name"), message,
                           r->obstacle.code ? ". The last attempt got: " : "", r->obstacle.text);
        if (!cstr_eq(phase, "Applied") || json_path_str(c, "metadata.deletionTimestamp").n)
            pending = message[0] ? message : "waiting for the rollout";
    }
    if (pending)
        progress_update(&s->progress, "%s", pending);
    return !pending;
}

int firewall_confirm_main(const struct args *a)
{
    const int64_t timeout_ms = args_duration_ms(a, FLAG_TIMEOUT, 0);
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    int rc = session_open(&s, &err);
    if (rc == 0) {
        struct rollout rollout = {.session = &s, .began_ms = loop_now_ms(s.loop)};
        rc = session_wait(&s, timeout_ms, check_rollout, &rollout, &err);
    }
    if (rc == 0)
        terminal_line(stdout, "All NodeConfigurations are applied.");
    return session_finish(&s, rc, &err);
}
