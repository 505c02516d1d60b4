/*
 * A second count of a trial's one try, for firmware that cannot write to the disk. See slots_int.h.
 * One EFI variable selects the trial's entry, and systemd-boot removes it. Another makes the
 * running entry the default, which overrides the ARMED name at each later boot.
 *
 * The names still decide on firmware that refuses or loses variables. The default must be gone
 * before the trial is confirmed, and may go only once the names agree with it.
 */
#include <ctype.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "machine/boot_slots/slots_int.h"

#define MEMBER "hasVariables"

/* Earlier releases would confirm their trial and leave the default. */
static bool removes_variables(struct str version)
{
    struct release_version v;
    return release_version_parse(version, &v, NULL) == 0 && (v.major > 0 || v.minor >= 5);
}

/* An entry's ID is its name in lower case. Whether it has the counter depends on systemd-boot. */
static int choose(const struct slots *s, bool entry_has_try, bool has_arguments, struct err *err)
{
    char once[SLOT_FILE_BYTES], afterwards[SLOT_FILE_BYTES];
    STR_MUST_FORMAT(once, sizeof once, "keelson-%lld%s*",
                    (long long)json_path_i64(s->attempt, "generation", 0),
                    entry_has_try ? ".2" : "-");
    if (has_arguments)
        STR_MUST_FORMAT(afterwards, sizeof afterwards, "keelson-%u" GOOD_ENDING,
                        s->booted->generation);
    else
        STR_MUST_COPY(afterwards, sizeof afterwards, str_of(s->booted->file));
    for (char *c = afterwards; *c; c++)
        *c = (char)tolower((unsigned char)*c);
    return s->choose_entry(once, afterwards, err);
}

int slots_variables_set(struct slots *s, bool entry_has_try, struct err *err)
{
    struct err why = {0};
    const char *arguments;
    int rc = slots_arguments_get(s, &arguments, err);
    if (rc < 0)
        return rc;
    if (s->choose_entry && removes_variables(json_path_str(s->attempt, "version"))) {
        json_set_bool(s->arena, s->attempt, MEMBER, true);
        rc = slots_attempt_save(s, err);
        if (rc < 0 || choose(s, entry_has_try, arguments[0], &why) == 0)
            return rc;
        log_warn("only the disk counts this trial's boot: %s", why.text);
        json_remove(s->attempt, MEMBER);
    }
    rc = slots_variables_remove(s, err);
    return rc < 0 ? rc : slots_attempt_save(s, err);
}

bool slots_have_variables(const struct slots *s)
{
    return json_get(s->attempt, MEMBER) != NULL;
}

/* Also without a record of them, which may be lost. But then the firmware may have none at all. */
int slots_variables_remove(struct slots *s, struct err *err)
{
    struct err why = {0};
    const int rc = s->choose_entry ? s->choose_entry("", "", &why) : 0;
    if (rc < 0 && (slots_have_variables(s) || s->attempt_unreadable))
        return err_set(err, -rc, "cannot remove the boot loader's default entry: %s", why.text);
    if (!slots_have_variables(s))
        return 0;
    json_remove(s->attempt, MEMBER);
    return slots_attempt_save(s, err);
}
