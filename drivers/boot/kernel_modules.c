/* kernel.modules, kernel.blocked_modules and kernel.module_options. See kernel_settings.h. */
#include <sys/stat.h>

#include "drivers/boot/kernel_settings_int.h"
#include "drivers/boot/modules.h"
#include "drivers/boot/sysfs.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/port/kernel_names.h"

#define MODPROBE_DIR  "/run/modprobe.d"
#define MODPROBE_FILE MODPROBE_DIR "/keelson.conf"
#define EARLY_FILE    "/run/keelson-early-modules"

enum { TEXT_BYTES = 256 << 10 };

struct rules {
    struct kernel_update *update;
    struct buf text;    /* for MODPROBE_FILE */
    const char *before; /* its content */
    const char *early;  /* of EARLY_FILE */
};

/* The file has the directories of /sys/module, where built-in modules with options are too. */
int kernel_settings_note_early_modules(struct err *err)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf text;
    arena_init(&a, (size_t)4 * TEXT_BYTES);
    buf_init(&text, TEXT_BYTES);
    for (const char *const *dir = sysfs_list(&a, "/sys/module/*"); *dir; dir++)
        buf_printf(&text, " %s ", sysfs_name(*dir));
    return file_write_atomic(FILE_HERE, EARLY_FILE, buf_str(&text), 0600, err);
}

static const char *read_text(struct arena *a, const char *path)
{
    char *text = arena_alloc(a, TEXT_BYTES);
    size_t n;
    return text && file_read(FILE_HERE, path, text, TEXT_BYTES, &n, NULL) == 0 ? text : "";
}

/* argument: what would have the same effect on the kernel's command line. */
static void add_rule(struct rules *r, const char *key, const char *name, const char *rule,
                     const char *argument)
{
    char word[MODULE_NAME_BYTES + 2];
    STR_MUST_FORMAT(word, sizeof word, " %s ", name);
    if (!rule || !argument) {
        kernel_update_fail(r->update, "%s: out of memory", key);
    } else if (strstr(r->early, word)) {
        kernel_update_fail(r->update,
                           "%s: %s is loaded before the configuration is read: add %s to "
                           "kernel.arguments instead",
                           key, name, argument);
    } else {
        buf_puts(&r->text, rule);
        if (modules_is_loaded(name) && !strstr(r->before, rule))
            log_warn("%s: %s is loaded already, so this takes effect at the next boot", key, name);
    }
}

/* No trial would notice the loss, which comes with the next boot. */
static const char *connected_nic_of(struct arena *a, const char *name)
{
    for (const char *const *dir = sysfs_list(a, "/sys/class/net/*"); *dir; dir++) {
        const char *link = arena_printf(a, "%s/device/driver/module", *dir);
        const char *module = link ? *sysfs_list(a, link) : NULL;
        if (module && cstr_eq(sysfs_name(module), name) &&
            cstr_eq(sysfs_text(a, *dir, "carrier"), "1"))
            return sysfs_name(*dir);
    }
    return NULL;
}

/* `blacklist` alone does not stop a request by name, or for a dependency. */
static void block(struct rules *r, const char *name)
{
    struct arena *a = r->update->arena;
    const char *nic = connected_nic_of(a, name);
    if (nic)
        kernel_update_fail(r->update,
                           "kernel.blocked_modules: %s is the driver of %s, which has a link", name,
                           nic);
    else
        add_rule(r, "kernel.blocked_modules", name,
                 arena_printf(a, "blacklist %s\ninstall %s /bin/false\n", name, name),
                 arena_printf(a, "module_blacklist=%s", name));
}

static void write_rules(struct kernel_update *u)
{
    struct arena *a = u->arena;
    struct rules r = {u, .before = read_text(a, MODPROBE_FILE), .early = read_text(a, EARLY_FILE)};
    struct err why = {0};
    char name[MODULE_NAME_BYTES];
    buf_init(&r.text, TEXT_BYTES);
    for (const struct json *m = json_first(json_get(u->wanted, "blocked_modules")); m; m = m->next)
        if (module_name(json_str(m), name))
            block(&r, name);
    for (const struct json *m = json_first(json_get(u->wanted, "module_options")); m; m = m->next)
        if (module_name(m->key, name))
            add_rule(&r, "kernel.module_options", name,
                     arena_printf(a, "options %s %s\n", name, json_cstr(m)),
                     arena_printf(a, "%s.OPTION=VALUE", name));
    mkdir(MODPROBE_DIR, 0755);
    if (r.text.failed)
        kernel_update_fail(u, "kernel.module_options: out of memory");
    else if (!str_is(buf_str(&r.text), r.before) &&
             file_write_atomic(FILE_HERE, MODPROBE_FILE, buf_str(&r.text), 0644, &why) < 0)
        kernel_update_fail(u, "kernel.module_options: %s", why.text);
    buf_done(&r.text);
}

void kernel_update_modules(struct kernel_update *u)
{
    char name[MODULE_NAME_BYTES];
    write_rules(u);
    for (const struct json *m = json_first(json_get(u->wanted, "modules")); m; m = m->next) {
        struct err why = {0};
        if (module_name(json_str(m), name) && !modules_is_loaded(name) &&
            modules_load((const char *const[]){name, NULL}, &why) < 0)
            kernel_update_fail(u, "kernel.modules: cannot load %s: %s", name, why.text);
    }
}
