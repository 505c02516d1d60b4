/* See kernel_arguments.h. */
#include "machine/init/operations/kernel_arguments.h"

#include "kube/machine_api/machine_configuration.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "machine/config/config_kernel.h"
#include "machine/init/operations/boot_slots.h"

enum { REQUEST_MAX_BYTES = 253, PATH_BYTES = 2 * START_PATH };

static bool find_failed_file(const char *state_dir, char ret_path[PATH_BYTES])
{
    STR_MUST_FORMAT(ret_path, PATH_BYTES, "%s/system/" SLOTS_FAILED_ARGUMENTS_FILE, state_dir);
    return file_exists(FILE_HERE, ret_path);
}

bool kernel_arguments_are_used(const char *state_dir)
{
    char path[PATH_BYTES];
    return find_failed_file(state_dir, path);
}

int kernel_arguments_forget_failure(const char *state_dir, struct err *err)
{
    char path[PATH_BYTES];
    return find_failed_file(state_dir, path)
               ? file_write_atomic(FILE_HERE, path, STR(""), 0600, err)
               : 0;
}

int kernel_arguments_configured(struct arena *a, const char *settings, const char **ret_arguments,
                                struct err *err)
{
    struct json *tree = NULL;
    const int rc = str_of(settings).n ? json_parse(a, str_of(settings), NULL, &tree, err) : 0;
    if (rc < 0)
        return rc;
    const char *arguments = config_kernel_arguments(a, tree);
    if (!arguments)
        return err_set(err, E_NOMEM, "out of memory");
    *ret_arguments = arguments;
    return 0;
}

int operation_arguments_try(struct operation_call *call, struct err *err)
{
    struct boot_slots b;
    const int64_t trial_s = json_path_i64(call->arguments, "trialSeconds", 0);
    const struct slots_arguments_trial t = {
        .arguments = json_path_cstr(call->arguments, "arguments"),
        .request = json_path_cstr(call->arguments, "request"),
        .trial_s = trial_s < RELEASE_TRIAL_MAX_S - CONFIGURATION_BOOT_S
                       ? trial_s + CONFIGURATION_BOOT_S
                       : RELEASE_TRIAL_MAX_S,
        .checks_pods = json_path_bool(call->arguments, "checksPods", false),
        .dry_run = json_path_bool(call->arguments, "dryRun", false)};
    if (!t.request[0] || strlen(t.request) > REQUEST_MAX_BYTES)
        return err_set(err, E_INVALID, "request must have 1 to %d bytes", REQUEST_MAX_BYTES);
    int rc = boot_slots_open(&b, call->arena, call->data_dir, true, err);
    if (rc == 0 && (rc = slots_arguments_try(&b.slots, &t, err)) == 0 && !t.dry_run)
        imsg_put_u64(call->to_supervisor, TAG_STEP_FIRST, true);
    boot_slots_close(&b);
    return rc < 0 ? err_wrap(err, rc, "kernel.arguments") : 0;
}

int operation_arguments_revert(struct operation_call *call, struct err *err)
{
    struct boot_slots b;
    int rc = boot_slots_open(&b, call->arena, call->data_dir, false, err);
    if (rc == 0)
        rc = slots_note_check(&b.slots, json_path_str(call->arguments, "check"),
                              json_path_str(call->arguments, "checkReason"), err);
    boot_slots_close(&b);
    return rc;
}

int kernel_arguments_describe(struct operation_call *call, struct err *err)
{
    struct arena *a = call->arena;
    struct boot_slots b;
    const char *current;
    if (!call->appliance || !kernel_arguments_are_used(call->data_dir))
        return 0;
    struct json *result = json_object_at(a, call->result, "kernelArguments");
    int rc = boot_slots_open(&b, a, call->data_dir, false, err);
    if (rc == 0 && (rc = slots_arguments_get(&b.slots, &current, err)) == 0)
        json_set_cstr(a, result, "current", current);
    if (rc == 0 && slots_arguments_are_requested(&b.slots)) {
        json_set(a, result, "attempt", b.slots.attempt);
        json_set_bool(a, result, "onTrial", slots_arguments_on_trial(&b.slots));
    }
    boot_slots_close(&b);
    return rc;
}

int kernel_arguments_confirm(struct operation_call *call, struct err *err)
{
    struct boot_slots b;
    if (!call->appliance || boot_slots_booted_with() != SLOTS_TRIAL_ARGUMENTS)
        return 0;
    int rc = boot_slots_open(&b, call->arena, call->data_dir, false, err);
    if (rc == 0 && slots_arguments_on_trial(&b.slots) && slots_arguments_are_requested(&b.slots)) {
        boot_slots_close(&b);
        if ((rc = boot_slots_open(&b, call->arena, call->data_dir, true, err)) == 0)
            rc = boot_slots_confirm(&b.slots, err);
    }
    if (rc == 0 && !slots_trial_seconds(&b.slots))
        imsg_put_u64(call->to_supervisor, TAG_STEP_FIRST, 0);
    boot_slots_close(&b);
    return rc < 0 ? err_wrap(err, rc, "cannot store kernel.arguments") : 0;
}
