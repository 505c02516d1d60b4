/*
 * Confirms a release once it passes the checks of trial.h. The check that fails is recorded on the
 * disk, for the previous release to report. Kernel arguments that the node has found in its
 * configuration at boot are confirmed likewise.
 */
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/ascii.h"
#include "machine/agent/release_int.h"

static void fail(struct release_part *r, enum trial_reason reason, const char *what,
                 const char *why)
{
    struct arena a CLEANUP_ARENA;
    char text[RELEASE_MESSAGE_BYTES];
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    str_shorten_format(text, sizeof text, "%s%.500s", what, why);
    ascii_copy(r->check, sizeof r->check, str_of(text));
    r->check_reason = reason;
    const struct json *attempt = json_get(r->disk, "attempt");
    if (!str_is(json_path_str(attempt, "phase"), "Rebooting") ||
        strcmp(json_path_cstr(attempt, "check"), r->check) == 0) {
        release_finish(r, NULL);
        return;
    }
    log_info("trial of release %s: %s", r->options->version, r->check);
    struct json *arguments = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, arguments, "check", r->check);
    json_set_cstr(&a, arguments, "checkReason", trial_reason_name(reason));
    release_request(r, OPERATION_RELEASE_STATUS, arguments, -1, release_status_read);
}

static void confirmed(void *ctx, const struct operation_result *result)
{
    struct release_part *r = ctx;
    if (result->rc < 0) {
        fail(r, TRIAL_REASON_OTHER, "the release cannot be marked good: ", result->message);
        return;
    }
    log_info("release %s is healthy and marked good", r->options->version);
    trial_clear(&r->trial);
    r->options->probe_pod_stop(r->options->ctx);
    release_finish(r, result);
}

static void checked(void *ctx, enum trial_reason reason, const char *failure)
{
    if (failure)
        fail(ctx, reason, "", failure);
    else
        release_request(ctx, OPERATION_RELEASE_CONFIRM, NULL, -1, confirmed);
}

void release_trial_check(struct release_part *r)
{
    const struct json *attempt = json_get(r->disk, "attempt");
    const bool requested = str_is(json_path_str(attempt, "phase"), "Rebooting");
    const bool of_arguments = json_get(attempt, "arguments") != NULL;
    const struct trial_options options = {
        .subject = of_arguments ? "arguments" : "release",
        .node_uid = requested && !of_arguments ? json_path_cstr(attempt, "nodeUID") : NULL,
        .local_api = r->options->control_plane,
        .done = checked,
        .ctx = r,
    };
    r->busy = true;
    trial_check(&r->trial, &options);
}
