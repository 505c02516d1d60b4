/* `keelson reboot`, `shutdown` and `reset`: a dry run, the confirmation, the request, the wait. */
#include "cmd/cli/cluster_shutdown.h"
#include "cmd/cli/commands.h"
#include "cmd/cli/node.h"
#include "cmd/cli/session.h"
#include "lib/codec/status_cause.h"

enum { DEFAULT_TIMEOUT_MS = 60 * 60 * 1000, FAILOVER_MS = 20 * 1000 };

struct power;

struct power_action {
    const char *name, *consequence, *outcome;
    /* As the function of session_wait. */
    int (*check)(struct session *s, void *ctx, struct err *err);
};

struct power {
    const struct power_action *action;
    const char *node;
    const char *erase_volumes; /* with commas between them; or NULL */
    bool yes, force, keep_configuration, no_wait;
    int64_t timeout_ms;
    const char *node_path, *machine_path;
    const char *node_uid, *boot_id; /* before the request */
    const char *request;            /* "": it was passed to the node without quorum */
    bool poll_failed;
    bool control_plane;
    bool begun;    /* the node has taken the request */
    bool api_lost; /* so the outcome cannot be observed */
    int64_t api_seen_ms;
};

static int post(struct session *s, struct power *p, const char *query, struct err *err);

/* The server's own message offers a recovery that loses writes. */
static int get(struct session *s, const char *path, struct json **ret_json, struct err *err)
{
    const int rc = session_get(s, path, ret_json, err);
    return rc < 0 && s->status == 503 ? err_set(err, -rc, "the API is starting, or has no quorum")
                                      : rc;
}

/* Fails if the node reports that the request has failed. */
static int follow_request(struct session *s, struct power *p, struct json **ret_machine,
                          struct err *err)
{
    struct json *machine;
    const int rc = get(s, p->machine_path, &machine, err);
    if (rc < 0)
        return rc;
    p->api_seen_ms = loop_now_ms(s->loop);
    const struct json *status = json_path(machine, "status.power");
    const char *phase = json_path_cstr(status, "phase"),
               *message = json_path_cstr(status, "message");
    const char *latest = json_path_cstr(machine, "spec.power.request");
    if (cstr_eq(json_path_cstr(status, "request"), p->request)) {
        if (cstr_eq(phase, "Failed") || cstr_eq(phase, "Expired"))
            return err_set(err, E_INVALID, "the %s of %s: %s: %s", p->action->name, p->node, phase,
                           message);
        p->begun = true;
    } else if (!p->begun && !cstr_eq(latest, p->request)) {
        return err_set(err, E_CONFLICT, "the request was replaced before %s took it", p->node);
    }
    *ret_machine = machine;
    return 0;
}

static int still_waiting(struct session *s, const struct power *p, const struct json *machine)
{
    const char *message = json_path_cstr(machine, "status.power.message");
    if (p->begun)
        progress_update(&s->progress, "%s: %s in progress%s%s", p->node, p->action->name,
                        message[0] ? ": " : "", message);
    else
        progress_update(&s->progress, "waiting for %s to take the request", p->node);
    return 0;
}

static int check_rebooted(struct session *s, void *ctx, struct err *err)
{
    struct power *p = ctx;
    struct json *node, *machine = NULL;
    int rc = get(s, p->node_path, &node, err);
    if (rc < 0)
        return rc;
    if (cstr_eq(json_path_cstr(node, "status.nodeInfo.bootID"), p->boot_id)) {
        rc = follow_request(s, p, &machine, err);
        return rc < 0 ? rc : still_waiting(s, p, machine);
    }
    if (!node_is_ready(node))
        progress_update(&s->progress, "%s has booted and is not Ready yet: %s", p->node,
                        json_path_cstr(condition_find(node, "Ready"), "message"));
    return node_is_ready(node);
}

/* A control plane node that does not come back may take the kubeconfig's server along. */
static int after_failure(struct session *s, struct power *p, int rc)
{
    p->api_lost = session_is_transient(rc) && p->control_plane &&
                  loop_now_ms(s->loop) - p->api_seen_ms >= FAILOVER_MS;
    return p->api_lost ? 1 : rc;
}

/* A machine cannot report that it is off. */
static int check_shut_down(struct session *s, void *ctx, struct err *err)
{
    struct power *p = ctx;
    struct json *machine = NULL;
    const int rc = follow_request(s, p, &machine, err);
    /* After any gap in the responses, the node may have booted again. */
    const bool is_same_boot =
        !p->poll_failed && loop_now_ms(s->loop) - p->api_seen_ms < FAILOVER_MS;
    p->poll_failed |= rc < 0;
    if (rc < 0 && s->status == 503 && is_same_boot) { /* quorum was lost before the node took it */
        struct power again = *p;
        struct err ignored = {0};
        if (post(s, &again, "", &ignored) == 0 && !again.request[0])
            return 1;
    }
    if (rc < 0)
        return after_failure(s, p, rc);
    return p->begun ? 1 : still_waiting(s, p, machine);
}

static int check_reset(struct session *s, void *ctx, struct err *err)
{
    struct power *p = ctx;
    struct json *node, *machine = NULL;
    int rc = session_get(s, p->node_path, &node, err);
    if (s->status == 404 ||
        (rc == 0 && !cstr_eq(json_path_cstr(node, "metadata.uid"), p->node_uid)))
        return 1;
    if (rc == 0 && (rc = follow_request(s, p, &machine, err)) < 0 && s->status == 404)
        return 0; /* it goes with the Node */
    if (rc < 0)
        return after_failure(s, p, rc);
    return still_waiting(s, p, machine);
}

static const struct power_action reboot_action = {"reboot", "will stop its pods and reboot",
                                                  "has rebooted and is Ready", check_rebooted};
static const struct power_action shutdown_action = {
    "shutdown", "will stop its pods and power off. It cannot be started through the API",
    "is shutting down", check_shut_down};
static const struct power_action reset_action = {
    "reset", "will leave the cluster and erase its state, with all local volumes",
    "has left the cluster and is erasing its state", check_reset};

/* There can be more of them than a message holds. */
static int refuse_last_copies(const struct power *p, const struct json *first, struct err *err)
{
    terminal_line(stderr, "%s has the last current copy of these replicated volumes:", p->node);
    for (const struct json *cause = first; cause; cause = cause->next)
        terminal_line(stderr, "  %s (%s)", json_path_cstr(cause, "field"),
                      json_path_cstr(cause, "message"));
    return err_set(err, E_CONFLICT,
                   "cannot reset node %s: wait until their other copies are current. To erase "
                   "their data for good, name each with --erase-volumes NAME,...",
                   p->node);
}

static int post(struct session *s, struct power *p, const char *query, struct err *err)
{
    struct arena *a = s->arena;
    struct json *body = json_new(a, JSON_OBJECT), *status;
    json_set_cstr(a, body, "apiVersion", MACHINE_API_VERSION);
    json_set_cstr(a, body, "kind", "PowerRequest");
    if (p->node_uid[0])
        json_set_cstr(a, body, "nodeUID", p->node_uid);
    if (p->force)
        json_set_bool(a, body, "force", true);
    if (p->keep_configuration)
        json_set_bool(a, body, "keepConfiguration", true);
    for (struct str rest = str_of(p->erase_volumes), name;
         p->erase_volumes && str_split(&rest, ',', &name);)
        json_append(a, json_array_at(a, body, "eraseVolumes"), json_new_str(a, name));
    const struct session_request r = {
        .method = "POST",
        .path = arena_printf(a, "%s/%s%s", p->machine_path, p->action->name, query),
        .object = body};
    const int rc = session_request(s, &r, &status, err);
    if (rc == 0)
        p->request = json_path_cstr(status, "details.uid");
    const struct json *hazard = status_cause_find(a, buf_str(&s->body), STATUS_CAUSE_LAST_COPY);
    if (rc < 0 && hazard)
        return refuse_last_copies(p, hazard, err);
    hazard = status_cause_find(a, buf_str(&s->body), STATUS_CAUSE_FORCE_REQUIRED);
    if (rc == 0 || !hazard)
        return rc;
    return err_set(err, -rc, "cannot %s node %s: %s. To proceed anyway, use --force",
                   cstr_eq(p->action->name, "shutdown") ? "shut down" : p->action->name, p->node,
                   json_path_cstr(hazard, "message"));
}

static int run(struct session *s, struct power *p, struct err *err)
{
    struct json *node = NULL;
    p->node_path = session_path(s, "/api/v1/nodes/", p->node, "");
    p->machine_path = session_path(s, MACHINE_API "/nodemachines/", p->node, "");
    int rc = session_open(s, err);
    if (rc < 0)
        return rc;
    rc = session_get(s, p->node_path, &node, err);
    if (rc < 0 && (p->action == &reset_action || s->status != 503))
        return rc;
    p->no_wait |= !node; /* without quorum, the outcome cannot be observed */
    p->node_uid = json_path_cstr(node, "metadata.uid");
    p->boot_id = json_path_cstr(node, "status.nodeInfo.bootID");
    p->control_plane = node_is_control_plane(node);
    if (!p->yes && (rc = post(s, p, "?dryRun=All", err)) < 0)
        return rc;
    rc = terminal_confirm(p->yes, p->action == &reset_action ? p->node : NULL, err,
                          "The node %s of %s %s.", p->node, s->config.server,
                          p->action->consequence);
    if (rc < 0)
        return rc;
    if ((rc = post(s, p, "", err)) < 0)
        return s->sent && !s->status ? err_wrap(err, rc, "the request may have been accepted") : rc;
    if (!p->request[0]) {
        terminal_line(stdout, "The cluster has no quorum; %s has begun its %s.", p->node,
                      p->action->name);
        return 0;
    }
    p->api_seen_ms = loop_now_ms(s->loop);
    if (!p->no_wait && (rc = session_wait(s, p->timeout_ms, p->action->check, p, err)) < 0)
        return rc;
    if (p->no_wait || p->api_lost)
        terminal_line(stdout, "The %s of %s was accepted%s.", p->action->name, p->node,
                      p->api_lost ? ", and the API at this address has stopped responding" : "");
    else
        terminal_line(stdout, "%s %s.", p->node, p->action->outcome);
    return 0;
}

static int power_main(const struct power_action *action, const struct args *a)
{
    struct power p = {.action = action,
                      .node = a->words[0],
                      .erase_volumes = a->flags[FLAG_ERASE_VOLUMES],
                      .timeout_ms = args_duration_ms(a, FLAG_TIMEOUT, DEFAULT_TIMEOUT_MS),
                      .keep_configuration = a->flags[FLAG_KEEP_CONFIGURATION],
                      .yes = a->flags[FLAG_YES],
                      .no_wait = a->flags[FLAG_NO_WAIT],
                      .force = a->flags[FLAG_FORCE]};
    const bool shuts_down = action == &shutdown_action, all = a->flags[FLAG_ALL],
               deadline = a->flags[FLAG_DEADLINE];
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (all && p.node)
        return args_error(a, "shutdown takes either a NODE or --all");
    if (deadline && !all)
        return args_error(a, "--deadline requires --all");
    if (deadline && p.force)
        return args_error(a, "--force is a deadline of 1m: use either that or --deadline");
    if (all)
        return cluster_shutdown_run(a, p.timeout_ms);
    if (!p.node || !p.node[0])
        return args_error(a, "%s requires a NODE%s", action->name, shuts_down ? " or --all" : "");
    return session_finish(&s, run(&s, &p, &err), &err);
}

int reboot_main(const struct args *a)
{
    return power_main(&reboot_action, a);
}

int shutdown_main(const struct args *a)
{
    return power_main(&shutdown_action, a);
}

int reset_main(const struct args *a)
{
    return power_main(&reset_action, a);
}
