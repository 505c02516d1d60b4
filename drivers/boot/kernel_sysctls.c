/* kernel.sysctls. See kernel_settings.h. */
#include "drivers/boot/kernel_settings_int.h"
#include "lib/base/log.h"
#include "lib/port/file.h"
#include "lib/port/kernel_names.h"

enum { VALUE_BYTES = 4096 };

static int read_value(struct arena *a, const char *path, const char **ret_value)
{
    char text[VALUE_BYTES];
    size_t n;
    const int rc = file_read(FILE_HERE, path, text, sizeof text, &n, NULL);
    if (rc < 0)
        return rc;
    for (char *tab = text; (tab = strchr(tab, '\t'));) /* between the numbers of a vector */
        *tab = ' ';
    const struct str value = arena_str(a, str_trim(str_make(text, n)));
    if (!value.p)
        return -E_NOMEM;
    *ret_value = value.p;
    return 0;
}

/* Without the line break, an empty value would not be written. */
static int write_value(struct arena *a, const char *path, const char *value)
{
    const char *line = arena_printf(a, "%s\n", value);
    return line ? file_put(path, line, NULL) : -E_NOMEM;
}

/* Setting one of such a pair makes the other read 0, which cannot be written back. */
static const char *counterpart(const char *path)
{
    static const char *const pairs[][2] = {
        {SYSCTL_DIR "vm/dirty_bytes", SYSCTL_DIR "vm/dirty_ratio"},
        {SYSCTL_DIR "vm/dirty_background_bytes", SYSCTL_DIR "vm/dirty_background_ratio"},
        {SYSCTL_DIR "vm/overcommit_kbytes", SYSCTL_DIR "vm/overcommit_ratio"},
    };
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++)
        if (cstr_eq(path, pairs[i][0]))
            return pairs[i][1];
    return NULL;
}

static void record(struct kernel_update *u, struct json *previous, const char *path,
                   const char *value)
{
    const char *source = cstr_eq(value, "0") ? counterpart(path) : NULL;
    if (!source || read_value(u->arena, source, &value) < 0)
        source = path;
    struct json *entry = json_array_at(u->arena, previous, path);
    json_append(u->arena, entry, json_new_cstr(u->arena, source));
    json_append(u->arena, entry, json_new_cstr(u->arena, value));
}

static void record_all(struct kernel_update *u, struct json *previous, const struct json *wanted)
{
    for (const struct json *s = json_first(wanted); s; s = s->next) {
        const char *value = "";
        const int rc = read_value(u->arena, s->key.p, &value);
        if (rc == 0 && !json_get_str(previous, s->key))
            record(u, previous, s->key.p, value);
        else if (rc == -E_NOT_FOUND)
            kernel_update_fail(u,
                               "kernel.sysctls: %s does not exist: correct the name, or add its "
                               "module to kernel.modules",
                               s->key.p);
        else if (rc < 0)
            kernel_update_fail(u, "kernel.sysctls: %s is not a setting that can be read", s->key.p);
    }
}

/* Some sysctls cannot be lowered again. That must not keep their setting from being removed. */
static void restore_others(struct kernel_update *u, struct json *previous,
                           const struct json *wanted)
{
    for (struct json *entry = json_first(previous), *next; entry; entry = next) {
        const char *path = json_cstr(json_at(entry, 0)), *value = json_cstr(json_at(entry, 1));
        const char *now;
        next = entry->next;
        if (json_get_str(wanted, entry->key))
            continue;
        if (str_starts(str_of(path), STR(SYSCTL_DIR)) && read_value(u->arena, path, &now) == 0 &&
            !cstr_eq(now, value) && write_value(u->arena, path, value) < 0)
            log_warn("%s keeps the value %s until the next boot", path, now);
        json_remove_key(previous, entry->key);
    }
}

void kernel_update_sysctls(struct kernel_update *u)
{
    struct json *previous = json_object_at(u->arena, u->previous, "sysctls");
    struct json *wanted = json_new(u->arena, JSON_OBJECT); /* by path */
    char path[SYSCTL_PATH_BYTES];
    for (const struct json *s = json_first(json_get(u->wanted, "sysctls")); s; s = s->next)
        if (sysctl_path(s->key, path))
            json_set_str(u->arena, wanted, path, json_str(s));
    restore_others(u, previous, wanted);
    record_all(u, previous, wanted);
    if (!kernel_update_save(u))
        return;
    for (const struct json *s = json_first(wanted); s; s = s->next) {
        const char *now;
        if (read_value(u->arena, s->key.p, &now) == 0 && !cstr_eq(now, json_cstr(s)) &&
            write_value(u->arena, s->key.p, json_cstr(s)) < 0)
            kernel_update_fail(u, "kernel.sysctls: the kernel rejects \"%.80s\" for %s",
                               json_cstr(s), s->key.p);
    }
}
