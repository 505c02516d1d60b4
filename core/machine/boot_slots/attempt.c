/*
 * An attempt to boot the other slot, from its activation to its outcome. See slots.h. The slots'
 * names decide what boots; the record only explains it, and slots_settle brings it up to date.
 * Both releases read and write the record, so its members keep their meaning.
 */
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/ascii.h"
#include "machine/boot_slots/slots_int.h"

enum { RECORD_BYTES = 16 << 10 };

int slots_attempt_read(struct slots *s, struct err *err)
{
    CLEANUP_BUF struct buf text;
    struct err why = {0};
    struct json *root = NULL;
    buf_init(&text, RECORD_BYTES);
    int rc = slots_file_read(s->system, ATTEMPT_FILE, &text, &why);
    if (rc == 0)
        rc = json_parse(s->arena, buf_str(&text), NULL, &root, &why);
    if (rc == -E_NOMEM || (rc == -E_IO && s->booted_with != SLOTS_NO_ARGUMENTS))
        return err_set(err, -rc, "%s", why.text);
    if (rc < 0 && rc != -E_NOT_FOUND)
        log_warn("ignoring the record of the last upgrade: %s", why.text);
    s->attempt_unreadable = rc == -E_IO;
    s->attempt = json_is(root, JSON_OBJECT) ? root : json_new(s->arena, JSON_OBJECT);
    return s->attempt ? 0 : err_set(err, E_NOMEM, "out of memory");
}

int slots_attempt_save(const struct slots *s, struct err *err)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, RECORD_BYTES);
    json_write(&text, s->attempt);
    return text.failed || s->arena->failed
               ? err_set(err, E_NOMEM, "out of memory")
               : slots_file_write(s->system, ATTEMPT_FILE, buf_str(&text), err);
}

static bool has(const struct json *attempt, const char *member, const char *value)
{
    return str_is(json_path_str(attempt, member), value);
}

static bool is_pending(const struct json *attempt)
{
    return has(attempt, "phase", "Rebooting");
}

bool slots_is_attempted(const struct slots *s, const struct slot *slot)
{
    return slot && is_pending(s->attempt) && has(s->attempt, "version", slot->version) &&
           json_path_i64(s->attempt, "generation", -1) == slot->generation;
}

bool slots_attempt_is_pending(const struct disk *system, const char *version)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, (size_t)64 * RECORD_BYTES);
    struct slots s = {.arena = &a, .system = system};
    return slots_attempt_read(&s, NULL) == 0 && is_pending(s.attempt) &&
           has(s.attempt, "version", version) && !json_get(s.attempt, "arguments");
}

bool slots_on_trial(const struct slots *s)
{
    return s->booted && s->booted->state != SLOT_GOOD;
}

int64_t slots_trial_seconds(const struct slots *s)
{
    if (!slots_arguments_on_trial(s) &&
        (!slots_on_trial(s) || (s->other->state != SLOT_GOOD && !s->other->unreadable)))
        return 0;
    int64_t seconds =
        slots_is_attempted(s, s->booted) ? json_path_i64(s->attempt, "trialSeconds", 0) : 0;
    return seconds >= RELEASE_TRIAL_MIN_S && seconds <= RELEASE_TRIAL_MAX_S
               ? seconds
               : RELEASE_TRIAL_DEFAULT_S;
}

int slots_attempt_begin(struct slots *s, const struct slots_activation *a, uint32_t generation,
                        struct err *err)
{
    int rc = s->legacy_bios ? slots_bios_forget_try(s, err) : 0;
    if (rc < 0)
        return rc;
    struct json *j = s->attempt = json_new(s->arena, JSON_OBJECT);
    json_set_cstr(s->arena, j, "request", a->request);
    json_set_cstr(s->arena, j, "version", a->version);
    json_set_i64(s->arena, j, "generation", generation);
    json_set_i64(s->arena, j, "trialSeconds", a->trial_s);
    json_set_cstr(s->arena, j, "nodeUID", a->node_uid);
    json_set_cstr(s->arena, j, "bootID", s->boot_id);
    json_set_i64(s->arena, j, "time", s->now_s);
    json_set_cstr(s->arena, j, "phase", "Rebooting");
    rc = s->system->ops->unlink(s->system->ctx, SLOTS_TRIAL_END_FILE);
    if (rc < 0 && rc != -E_NOT_FOUND)
        return err_set(err, -rc, "cannot remove " SLOTS_TRIAL_END_FILE ": %s", err_text(rc));
    return 0;
}

int slots_activate(struct slots *s, const struct slots_activation *a, struct err *err)
{
    enum slot_state state;
    int rc = slots_check_changeable(s, err);
    if (rc < 0)
        return rc;
    struct slot *other = s->other;
    if (other->state == SLOT_EMPTY || !cstr_eq(other->version, a->version))
        return err_set(err, E_NOT_FOUND, "it is not in the other slot");
    uint32_t generation =
        (other->generation > s->booted->generation ? other->generation : s->booted->generation) + 1;
    if ((rc = slots_check_other_kernel(s, err)) < 0 ||
        (rc = slots_arguments_pass_on(s, generation, &state, err)) < 0 ||
        (rc = slots_attempt_begin(s, a, generation, err)) < 0 ||
        (rc = slots_variables_set(s, state == SLOT_SPENT, err)) < 0)
        return rc;
    return slot_rename(s, other, state, generation, err);
}

/* As plain ASCII: the text may have been cut within a character, and JSON must be UTF-8. */
static void set_text(struct slots *s, const char *member, struct str text)
{
    char plain[2 * SLOTS_TEXT_BYTES];
    ascii_copy(plain, sizeof plain, text);
    json_set_cstr(s->arena, s->attempt, member, plain);
}

int slots_attempt_end(struct slots *s, const char *phase, struct str message, struct err *err)
{
    json_set_cstr(s->arena, s->attempt, "phase", phase);
    if (message.n)
        set_text(s, "message", message);
    return slots_attempt_save(s, err);
}

void slots_explain_rollback(const struct slots *s, struct buf *out)
{
    CLEANUP_BUF struct buf end, crash;
    struct str check = json_path_str(s->attempt, "check"), cause;
    buf_init(&end, SLOTS_TEXT_BYTES);
    buf_init(&crash, SLOTS_TEXT_BYTES);
    s->find_crash(json_path_i64(s->attempt, "time", 0), &crash);
    struct str rest =
        slots_file_read(s->system, SLOTS_TRIAL_END_FILE, &end, NULL) == 0 ? buf_str(&end) : STR("");
    if (str_split(&rest, ' ', &cause) && str_is(cause, "timeout")) {
        struct str detail = check.n ? check : rest.n ? rest : STR("the node did not become Ready");
        buf_printf(out, "the node was not healthy within %lld s: " STR_FMT,
                   (long long)json_path_i64(s->attempt, "trialSeconds", 0), STR_ARG(detail));
        return;
    }
    if (buf_len(&crash))
        buf_append_str(out, buf_str(&crash));
    else if (buf_len(&end))
        buf_puts(out, "the node was restarted or shut down during the trial");
    else if (json_path_bool(s->attempt, "started", false))
        buf_puts(out, "the trial ended without a record of a panic or a hang: most likely a power "
                      "cut or a reset");
    else
        buf_puts(out, "the boot stopped before it had mounted the state partition: an early "
                      "kernel panic or hang, or a power cut. Watch the console during the boot");
    if (check.n)
        buf_printf(out, " (last failing check: " STR_FMT ")", STR_ARG(check));
}

/* An entry is named like its file, without the counter. A slot in another state may have got its
 * name since the boot, and so has no entry; nor do names without a generation match. */
const char *slots_other_not_found(const struct slots *s)
{
    char entry[SLOT_FILE_BYTES];
    const struct slot *other = s->other;
    if (!other || !s->loader_entries.n || !other->generation ||
        (slots_is_attempted(s, other) && !slots_has_rebooted(s)) ||
        (other->state != SLOT_SPENT && other->state != SLOT_GOOD))
        return NULL;
    STR_MUST_FORMAT(entry, sizeof entry, "keelson-%u-%s", other->generation, other->version);
    if (str_find(s->loader_entries, str_of(entry)) >= 0)
        return NULL;
    if (other == &s->at[0] || other->shares_volume)
        return "systemd-boot does not recognize the slot's kernel image: install another build";
    return "systemd-boot found no kernel image in slot b, because the firmware hides the XBOOTLDR "
           "partition KEELSON-BOOT from it or the image is invalid. Turn off Fast Boot in the "
           "firmware's setup, and upgrade again. If that does not help, reinstall the node from an "
           "image built with ESP_MIB=128, which has both slots on the ESP";
}

static int roll_back(struct slots *s, struct err *err)
{
    CLEANUP_BUF struct buf reason;
    buf_init(&reason, RECORD_BYTES);
    const bool armed = slots_is_attempted(s, s->other) && s->other->state != SLOT_SPENT;
    const bool has_try = armed ? !slots_bios_has_tried(s, str_of(s->other->file))
                               : s->other->trial_entry == SLOT_ARMED;
    const bool skipped = has_try && !slots_have_variables(s);
    int rc = armed ? slot_rename(s, s->other, SLOT_SPENT, s->other->generation, err) : 0;
    const char *cause = slots_is_attempted(s, s->other) ? slots_other_not_found(s) : NULL;
    if (skipped && s->legacy_bios)
        cause = "GRUB has not tried it. Check the boot order. If the BIOS cannot read the end of "
                "a large disk, reinstall the node from an image built with ESP_MIB=128";
    if (cause || skipped)
        buf_printf(&reason, "the machine did not boot the new slot: %s",
                   cause ? cause
                         : "it must boot systemd-boot from this disk, without a default entry of "
                           "its own. Check the firmware's boot order. In the boot menu (hold "
                           "Space), press d on a default entry to clear it");
    else
        slots_explain_rollback(s, &reason);
    return rc < 0 ? rc : slots_attempt_end(s, "RolledBack", buf_str(&reason), err);
}

bool slots_has_rebooted(const struct slots *s)
{
    return !has(s->attempt, "bootID", s->boot_id);
}

static bool has_old_trial_entry(const struct slots *s)
{
    return s->booted && (s->booted->trial_entry || s->other->trial_entry) && slots_has_rebooted(s);
}

bool slots_have_try_left(const struct slots *s)
{
    return s->booted && (s->booted->state == SLOT_ARMED ||
                         (s->booted->trial_entry == SLOT_ARMED &&
                          (slots_on_trial(s) || s->booted_with == SLOTS_TRIAL_ARGUMENTS)));
}

int slots_take_try(struct slots *s, struct err *err)
{
    return s->booted->state == SLOT_ARMED
               ? slot_rename(s, s->booted, SLOT_SPENT, s->booted->generation, err)
               : slot_entry_spend(s, s->booted, err);
}

/* It may have been unreadable when the attempt ended. */
static bool has_uncounted_other(const struct slots *s)
{
    return s->booted && s->other->state == SLOT_ARMED && slots_have_variables(s) &&
           slots_has_rebooted(s);
}

bool slots_settle_renames(const struct slots *s)
{
    return has_old_trial_entry(s) || has_uncounted_other(s) ||
           (s->booted && s->booted->state == SLOT_ARMED) ||
           (slots_is_attempted(s, s->other) && s->other->state != SLOT_SPENT &&
            slots_has_rebooted(s));
}

static int settle_running(struct slots *s, struct err *err)
{
    if (!slots_on_trial(s) && !slots_arguments_on_trial(s))
        json_set_cstr(s->arena, s->attempt, "phase", "Confirmed");
    else if (json_path_bool(s->attempt, "started", false))
        return 0;
    json_set_bool(s->arena, s->attempt, "started", true);
    return slots_attempt_save(s, err);
}

static int settle_attempt(struct slots *s, struct err *err)
{
    int rc = s->booted && s->booted->state == SLOT_ARMED ? slots_take_try(s, err) : 0;
    if (rc == 0 && has_old_trial_entry(s))
        rc = slots_entries_remove(s, NULL, err);
    if (rc < 0 || !s->booted || !is_pending(s->attempt))
        return rc;
    if (json_get(s->attempt, "arguments") && !slots_arguments_on_trial(s))
        return slots_has_rebooted(s) ? slots_arguments_settle(s, err) : 0;
    if (slots_is_attempted(s, s->booted))
        return settle_running(s, err);
    if (s->other->state != SLOT_EMPTY && has(s->attempt, "version", s->other->version) &&
        s->other->generation < json_path_i64(s->attempt, "generation", 0)) {
        (void)!slots_variables_remove(s, NULL);       /* or the next activation replaces them */
        s->attempt = json_new(s->arena, JSON_OBJECT); /* the activation was interrupted */
        return slots_attempt_save(s, err);
    }
    return slots_has_rebooted(s) ? roll_back(s, err) : 0;
}

int slots_settle(struct slots *s, struct err *err)
{
    struct err why = {0};
    int rc = settle_attempt(s, err);
    if (rc == 0 && has_uncounted_other(s))
        rc = slot_rename(s, s->other, SLOT_SPENT, s->other->generation, err);
    if (rc == 0 && s->booted && !s->other->unreadable && slots_have_variables(s) &&
        slots_has_rebooted(s) && slots_variables_remove(s, &why) < 0)
        log_warn("%s", why.text); /* slots_confirm insists */
    return rc;
}

int slots_note_check(struct slots *s, struct str check, struct str reason, struct err *err)
{
    CLEANUP_BUF struct buf end;
    buf_init(&end, SLOTS_TEXT_BYTES);
    /* After the end of the trial, checks fail because the node is shutting down. */
    if (slots_file_read(s->system, SLOTS_TRIAL_END_FILE, &end, NULL) == 0)
        return 0;
    if (!slots_is_attempted(s, s->booted))
        return 0;
    set_text(s, "check", check);
    set_text(s, "checkReason", reason);
    return slots_attempt_save(s, err);
}

int slots_confirm(struct slots *s, struct err *err)
{
    int rc = slots_on_trial(s) || slots_arguments_on_trial(s) ? slots_variables_remove(s, err) : 0;
    if (rc < 0)
        return rc;
    if (slots_arguments_on_trial(s))
        return slots_arguments_confirm(s, err);
    rc = slots_on_trial(s) ? slot_rename(s, s->booted, SLOT_GOOD, s->booted->generation, err) : 0;
    return rc < 0 ? rc : slots_settle(s, err);
}
