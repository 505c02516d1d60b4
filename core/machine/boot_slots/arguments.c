/* See arguments.h. */
#include "lib/port/kernel_names.h"
#include "machine/boot_slots/slots_int.h"

enum { REASON_BYTES = 4096 };

static const char *attempted(const struct slots *s)
{
    return json_path_cstr(s->attempt, "arguments");
}

bool slots_arguments_are_requested(const struct slots *s)
{
    return json_get(s->attempt, "arguments") && json_path_str(s->attempt, "request").n;
}

bool slots_arguments_on_trial(const struct slots *s)
{
    return s->booted_with == SLOTS_TRIAL_ARGUMENTS && json_get(s->attempt, "arguments") &&
           slots_is_attempted(s, s->booted) && slots_has_rebooted(s);
}

int slots_arguments_get(const struct slots *s, const char **ret_arguments, struct err *err)
{
    if (slots_arguments_on_trial(s))
        *ret_arguments = attempted(s);
    else if (!s->booted || s->secure_boot)
        *ret_arguments = "";
    else
        return slot_entry_read(s, s->booted, ret_arguments, err);
    return 0;
}

static int check_changeable(const struct slots *s, struct err *err)
{
    if (s->secure_boot)
        return err_set(err, E_FORBIDDEN,
                       "Secure Boot is on, and allows only the signed command line: sign the "
                       "release with the arguments in CMDLINE instead");
    const int rc = slots_check_settled(s, err);
    if (rc == 0 && s->other->state >= SLOT_ARMED && s->other->generation > s->booted->generation)
        return err_set(err, E_CONFLICT,
                       "the next boot starts release %s, not the running one: reboot or upgrade "
                       "the node first",
                       s->other->version);
    return rc;
}

static int read_failed(const struct slots *s, struct buf *out, struct err *err)
{
    buf_init(out, (size_t)2 * KERNEL_ARGUMENTS_BYTES);
    return slots_file_read(s->system, SLOTS_FAILED_ARGUMENTS_FILE, out, err);
}

/* As a line, so that a failed removal of all arguments differs from no failure (NULL). */
static int write_failed(const struct slots *s, const char *arguments, struct err *err)
{
    const char *line = arguments ? arena_printf(s->arena, "%s\n", arguments) : "";
    return line ? slots_file_write(s->system, SLOTS_FAILED_ARGUMENTS_FILE, str_of(line), err)
                : err_set(err, E_NOMEM, "out of memory");
}

static int check_not_failed(const struct slots *s, const char *arguments, struct err *err)
{
    CLEANUP_BUF struct buf failed;
    const int rc = read_failed(s, &failed, err);
    if (rc < 0 || !buf_len(&failed) || !str_is(str_trim(buf_str(&failed)), arguments))
        return rc == -E_NOT_FOUND ? 0 : rc;
    const bool known = json_get(s->attempt, "arguments") && cstr_eq(attempted(s), arguments);
    return err_set(err, E_INVALID,
                   "they were reverted. Correct them, or try them again in a NodeConfiguration%s%s",
                   known ? ". The cause: " : "",
                   known ? json_path_cstr(s->attempt, "message") : "");
}

int slots_arguments_review(const struct slots *s, const char *configured, bool *ret_needs_trial,
                           struct err *err)
{
    const char *current = configured;
    const bool settled = !slots_on_trial(s) && !slots_arguments_on_trial(s);
    int rc = settled ? slots_arguments_get(s, &current, err) : 0;
    const bool differ = !cstr_eq(current, configured);
    if (differ && (rc = check_changeable(s, err)) == 0)
        rc = check_not_failed(s, configured, err);
    if (rc == 0 && settled && !differ && current[0] && s->booted_with == SLOTS_NO_ARGUMENTS)
        rc = err_set(err, E_CONFLICT, "the boot loader has started the entry without them: reboot");
    if (rc == 0)
        *ret_needs_trial = differ;
    return rc;
}

static int arm(struct slots *s, const struct slots_arguments_trial *t, const struct slot_entry *e,
               struct err *err)
{
    CLEANUP_BUF struct buf failed;
    const struct slots_activation a = {.request = t->request,
                                       .version = s->booted->version,
                                       .node_uid = "",
                                       .trial_s = t->trial_s};
    int rc = read_failed(s, &failed, err);
    if (rc == -E_NOT_FOUND)
        rc = write_failed(s, NULL, err);
    if (rc < 0 || (rc = slots_entries_remove(s, NULL, err)) < 0 ||
        (rc = slots_attempt_begin(s, &a, s->booted->generation, err)) < 0)
        return rc;
    json_set_cstr(s->arena, s->attempt, "arguments", t->arguments);
    json_set_bool(s->arena, s->attempt, "checksPods", t->checks_pods);
    rc = slots_variables_set(s, true, err);
    return rc < 0 ? rc : slot_entry_write(s, s->booted, e, SLOT_ARMED, err);
}

int slots_arguments_try(struct slots *s, const struct slots_arguments_trial *t, struct err *err)
{
    struct slot_entry entry;
    const char *expected = kernel_arguments_check(str_of(t->arguments));
    int rc = expected ? err_set(err, E_INVALID, "expected %s", expected) : check_changeable(s, err);
    if (rc == 0)
        rc = slot_entry_init(s, s->booted, t->arguments, &entry, err);
    return rc < 0 || t->dry_run ? rc : arm(s, t, &entry, err);
}

/* If the kernel image had a try too, systemd-boot would use it after the entry's has failed. */
int slots_arguments_pass_on(const struct slots *s, uint32_t generation, enum slot_state *ret_state,
                            struct err *err)
{
    struct slot future = *s->other;
    struct slot_entry entry;
    const char *arguments;
    int rc = slots_arguments_get(s, &arguments, err);
    if (rc < 0 ||
        (arguments[0] && (rc = slot_entry_init(s, s->other, arguments, &entry, err)) < 0) ||
        (rc = slots_entries_remove(s, s->other, err)) < 0)
        return rc;
    const bool entry_has_try = arguments[0] && !s->legacy_bios;
    slot_set_name(&future, SLOT_GOOD, generation);
    if (arguments[0])
        rc = slot_entry_write(s, &future, &entry, SLOT_GOOD, err);
    slot_set_name(&future, SLOT_SPENT, generation);
    if (rc == 0 && entry_has_try)
        rc = slot_entry_write(s, &future, &entry, SLOT_ARMED, err);
    if (rc == 0)
        *ret_state = entry_has_try ? SLOT_SPENT : SLOT_ARMED;
    return rc;
}

int slots_arguments_confirm(struct slots *s, struct err *err)
{
    struct slot_entry entry;
    int rc = write_failed(s, NULL, err);
    if (rc == 0 && !attempted(s)[0])
        rc = slots_entries_remove(s, s->booted, err);
    else if (rc == 0 && (rc = slot_entry_init(s, s->booted, attempted(s), &entry, err)) == 0)
        rc = slot_entry_write(s, s->booted, &entry, SLOT_GOOD, err);
    return rc < 0 ? rc : slots_attempt_end(s, "Confirmed", STR(""), err);
}

int slots_arguments_settle(struct slots *s, struct err *err)
{
    CLEANUP_BUF struct buf reason;
    const char *current;
    buf_init(&reason, REASON_BYTES);
    int rc = slots_arguments_get(s, &current, err);
    if (rc < 0)
        return rc;
    if (cstr_eq(current, attempted(s))) /* the confirmation was interrupted */
        return slots_attempt_end(s, "Confirmed", STR(""), err);
    if (!s->booted->trial_entry && !json_path_bool(s->attempt, "started", false))
        return slots_attempt_end(s, "RolledBack", STR("the trial was interrupted"), err);
    if (s->booted->trial_entry == SLOT_ARMED && !slots_have_variables(s))
        buf_puts(&reason, "the boot loader has not tried them: the machine must start it from this "
                          "disk, without a default entry of its own");
    else
        slots_explain_rollback(s, &reason);
    if (!slots_arguments_are_requested(s))
        rc = write_failed(s, attempted(s), err);
    return rc < 0 ? rc : slots_attempt_end(s, "RolledBack", buf_str(&reason), err);
}
