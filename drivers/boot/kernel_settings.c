/* See kernel_settings.h. */
#include "drivers/boot/kernel_settings_int.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

#define PREVIOUS_FILE "/run/keelson-kernel-previous"

enum { PREVIOUS_MAX_BYTES = 1 << 20 };

void kernel_update_fail(struct kernel_update *u, const char *fmt, ...)
{
    char text[sizeof u->err->text];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    if (u->rc == 0)
        u->rc = err_set(u->err, E_INVALID, "%s", text);
}

bool kernel_update_save(struct kernel_update *u)
{
    CLEANUP_BUF struct buf text;
    struct err why = {0};
    buf_init(&text, PREVIOUS_MAX_BYTES);
    json_write(&text, u->previous);
    const int rc = text.failed || u->arena->failed
                       ? err_set(&why, E_NOMEM, "out of memory")
                       : file_write_atomic(FILE_HERE, PREVIOUS_FILE, buf_str(&text), 0600, &why);
    if (rc < 0)
        kernel_update_fail(u, "kernel: cannot record the previous values: %s", why.text);
    return rc == 0;
}

static int read_previous(struct kernel_update *u)
{
    char *text = arena_alloc(u->arena, PREVIOUS_MAX_BYTES + 1);
    size_t n;
    u->previous = json_new(u->arena, JSON_OBJECT);
    if (u->arena->failed)
        return err_set(u->err, E_NOMEM, "out of memory");
    if (!file_exists(FILE_HERE, PREVIOUS_FILE))
        return 0;
    const int rc = file_read(FILE_HERE, PREVIOUS_FILE, text, PREVIOUS_MAX_BYTES + 1, &n, u->err);
    return rc < 0 ? rc : json_parse(u->arena, str_make(text, n), NULL, &u->previous, u->err);
}

int kernel_settings_apply(struct arena *a, const struct json *kernel, struct err *err)
{
    struct kernel_update u = {.arena = a, .wanted = kernel, .err = err};
    const int rc = read_previous(&u);
    if (rc < 0)
        return err_wrap(err, rc, "kernel: cannot read the previous values");
    kernel_update_modules(&u); /* first, since they bring sysctls and interfaces */
    kernel_update_offloads(&u);
    kernel_update_sysctls(&u); /* last, since one may keep this process from doing more */
    return u.rc;
}
