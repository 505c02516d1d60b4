/* The setup steps of a trial boot. See setup.h. */
#include "drivers/boot/crash_record.h"
#include "machine/init/operations/boot_slots.h"
#include "machine/init/operations/kernel_arguments.h"
#include "machine/init/setup/setup_int.h"

enum { ARENA_BYTES = 4 << 20 };

int setup_trial_watchdog(struct setup *s, struct err *err)
{
    (void)s;
    return crash_record_prepare(err);
}

int setup_trial_begin(struct setup *s, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct boot_slots b;
    arena_init(&a, ARENA_BYTES);
    int rc = boot_slots_open(&b, &a, s->in.directory, false, err);
    if (rc == 0)
        step_result_put(s->result,
                        &(struct boot_result){.seconds = (uint64_t)slots_trial_seconds(&b.slots)});
    boot_slots_close(&b);
    return rc;
}

int setup_arguments(struct setup *s, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct boot_slots b;
    struct boot_result result = {0};
    struct slots_arguments_trial t = {.request = "", .trial_s = RELEASE_TRIAL_DEFAULT_S};
    arena_init(&a, ARENA_BYTES);
    int rc = kernel_arguments_configured(&a, s->in.settings, &t.arguments, err);
    if (rc < 0 || (!t.arguments[0] && !kernel_arguments_are_used(s->in.directory)))
        return rc;
    if ((rc = boot_slots_open(&b, &a, s->in.directory, true, err)) == 0)
        rc = slots_arguments_review(&b.slots, t.arguments, &result.on_trial, err);
    if (rc == 0 && result.on_trial && (rc = slots_arguments_try(&b.slots, &t, err)) == 0)
        step_result_put(s->result, &result);
    boot_slots_close(&b);
    return rc;
}
