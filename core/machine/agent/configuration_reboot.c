/* See configuration_reboot.h. */
#include "machine/agent/configuration_reboot.h"

#include "kube/machine_api/machine_configuration.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"

enum { RETRY_MS = 1000 };

void configuration_reboot_try(struct configuration_reboot *r, struct str arguments,
                              const char *request, int64_t trial_s, bool checks_pods)
{
    *r = (struct configuration_reboot){.agent = r->agent,
                                       .active = true,
                                       .request = request,
                                       .trial_s = trial_s,
                                       .checks_pods = checks_pods};
    STR_MUST_COPY(r->text, sizeof r->text, arguments);
}

void configuration_reboot_revert(struct configuration_reboot *r, enum trial_reason reason,
                                 const char *why)
{
    *r = (struct configuration_reboot){.agent = r->agent,
                                       .active = true,
                                       .reverts = true,
                                       .checked = true,
                                       .revert_reason = reason,
                                       .request = ""};
    str_shorten(r->text, sizeof r->text, str_of(why));
}

static void operation_done(void *ctx, const struct operation_result *result)
{
    struct configuration_reboot *r = ctx;
    r->operating = result->rc == 0 && r->checked; /* until the machine goes down */
    r->checked |= result->rc == 0;
    r->failure = (struct err){0};
    if (result->rc < 0) {
        err_set(&r->failure, -result->rc, "%s", result->message);
        r->retry_at_ms = loop_now_ms(machine_agent_options(r->agent)->loop) + RETRY_MS;
    }
    machine_agent_wake(r->agent, 0);
}

static void operate(struct configuration_reboot *r)
{
    const struct machine_agent_options *o = machine_agent_options(r->agent);
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (r->operating || loop_now_ms(o->loop) < r->retry_at_ms)
        return;
    struct json *arguments = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, arguments, r->reverts ? "check" : "arguments", r->text);
    json_set_cstr(&a, arguments, "checkReason", trial_reason_name(r->revert_reason));
    json_set_cstr(&a, arguments, "request", r->request);
    json_set_i64(&a, arguments, "trialSeconds", r->trial_s);
    json_set_bool(&a, arguments, "checksPods", r->checks_pods);
    json_set_bool(&a, arguments, "dryRun", !r->checked);
    const enum machine_operation operation =
        r->reverts ? OPERATION_ARGUMENTS_REVERT : OPERATION_ARGUMENTS_TRY;
    r->operating = !a.failed && o->operations.request(o->operations.self, operation, arguments, -1,
                                                      operation_done, r) == 0;
}

/* Nothing is waited for while the pods are down. */
static bool has_failed(const struct configuration_reboot *r)
{
    return r->failure.code &&
           (r->has_stopped_pods || (r->failure.code != E_BUSY && r->failure.code != E_UNAVAILABLE));
}

int configuration_reboot_sync(struct configuration_reboot *r, const struct json *status,
                              bool withdrawn, struct err *message)
{
    const struct machine_agent_options *o = machine_agent_options(r->agent);
    struct err waiting = r->failure;
    if (!r->reverts && !r->operating && (withdrawn || has_failed(r))) {
        r->active = false;
        return err_set(message, E_INVALID, "%s",
                       r->failure.code ? r->failure.text : "the request expired or was withdrawn");
    }
    machine_agent_wake(r->agent, RETRY_MS);
    if (!r->checked) {
        *message = r->failure;
        operate(r);
        return 0;
    }
    r->has_stopped_pods |= node_configuration_is_rebooting(status);
    if (r->has_stopped_pods && o->terminate_pods(o->ctx, false, &waiting))
        operate(r);
    str_shorten_format(message->text, sizeof message->text,
                       CONFIGURATION_REBOOTING " to %s kernel.arguments%s%s",
                       r->reverts ? "revert" : "try", waiting.text[0] ? ": " : "", waiting.text);
    return 1;
}

static bool are_mounted(struct configuration_reboot *r, const char *member,
                        const struct json *configured)
{
    CLEANUP_ARENA struct arena a;
    size_t mounted = 0;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    for (const struct json *disk = json_first(machine_agent_get_status(r->agent, &a, member)); disk;
         disk = disk->next)
        mounted += str_is(json_path_str(disk, "phase"), "Ready");
    return mounted >= json_count(configured);
}

bool configuration_reboot_has_ended(struct configuration_reboot *r, const struct json *node)
{
    const struct machine_agent_options *o = machine_agent_options(r->agent);
    if (!r->boot_end_ms)
        r->boot_end_ms = loop_now_ms(o->loop) + CONFIGURATION_BOOT_S * 1000 / 2;
    machine_agent_wake(r->agent, RETRY_MS);
    return loop_now_ms(o->loop) >= r->boot_end_ms ||
           (are_mounted(r, "dataDisks", json_path(o->settings, "storage.data_disks")) &&
            are_mounted(r, "existingDisks", json_path(o->settings, "storage.existing_disks")) &&
            str_is(json_path_str(node, "status.nodeInfo.bootID"), o->boot_id) &&
            condition_is_true(node, "Ready"));
}

void configuration_reboot_done(struct configuration_reboot *r)
{
    const struct machine_operations *o = &machine_agent_options(r->agent)->operations;
    o->cancel(o->self, r);
}
