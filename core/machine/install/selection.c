/* See selection.h. */
#include "machine/install/selection.h"

#include <stdio.h>

#include "lib/base/str_buffer.h"

enum { LINE_BYTES = 200 };

static const char *const content_text[] = {
    [TARGET_BLANK] = "empty",
    [TARGET_UNFINISHED] = "an unfinished installation",
    [TARGET_INSTALLED] = "this installation",
    [TARGET_KEELSON] = "another Keelson node",
    [TARGET_FOREIGN] = "other data",
    [TARGET_UNREADABLE] = "unreadable",
};

static bool matches(const struct install_candidate *d, const struct disk_selector *selector)
{
    return !d->is_source &&
           disk_selector_matches(selector, d->path, d->size_bytes, d->model, d->serial);
}

static int check_writable(const struct install_candidate *d, bool wipe, struct err *err)
{
    if (d->read_only || d->content == TARGET_UNREADABLE)
        return err_set(err, E_IO, "%s is %s. Select another disk", d->path,
                       d->read_only ? "read-only" : "unreadable");
    if (!wipe && (d->content == TARGET_KEELSON || d->content == TARGET_FOREIGN))
        return err_set(err, E_EXISTS, "%s holds %s. To erase it, set install.wipe: true", d->path,
                       content_text[d->content]);
    return 0;
}

const struct install_candidate *selection_choose(const struct install_candidate *disks,
                                                 size_t count, const struct disk_selector *selector,
                                                 bool wipe, struct err *err)
{
    const struct install_candidate *chosen = NULL;
    size_t found = 0;
    for (const struct install_candidate *d = disks; d < disks + count; d++) {
        if (!d->is_source && d->content == TARGET_INSTALLED)
            return d;
        if (matches(d, selector)) {
            chosen = d;
            found++;
        }
    }
    if (found == 1)
        return check_writable(chosen, wipe, err) < 0 ? NULL : chosen;
    if (found)
        err_set(err, E_CONFLICT, "install.disk matches %zu disks. Select one by its serial or path",
                found);
    else
        err_set(err, E_NOT_FOUND,
                "install.disk matches no disk (the boot disk does not count). "
                "Correct it, or to run from a flashed disk, remove install:");
    return NULL;
}

void selection_list(const struct install_candidate *disks, size_t count,
                    const struct disk_selector *selector, struct buf *out)
{
    char line[LINE_BYTES];
    buf_printf(out, "%-14s %8s  %-24s %-20s %s\n", "PATH", "SIZE", "MODEL", "SERIAL", "CONTENT");
    for (size_t i = 0; i < count; i++) {
        const struct install_candidate *d = &disks[i];
        if (buf_len(out) + 2 * LINE_BYTES > out->max_bytes) {
            buf_printf(out, "and %zu more\n", count - i);
            return;
        }
        str_shorten_format(line, sizeof line, "%-14s %7.1fG  %-24.48s %-20.48s %s%s", d->path,
                           (double)d->size_bytes / 1e9, d->model[0] ? d->model : "-",
                           d->serial[0] ? d->serial : "-",
                           d->is_source ? "the installer" : content_text[d->content],
                           matches(d, selector) ? " (matches)" : "");
        buf_printf(out, "%s\n", line);
    }
}

struct json *selection_describe(struct arena *a, const struct install_candidate *disks,
                                size_t count)
{
    struct json *list = json_new(a, JSON_ARRAY);
    for (const struct install_candidate *d = disks; d < disks + count; d++) {
        if (d->is_source)
            continue;
        struct json *disk = json_append(a, list, json_new(a, JSON_OBJECT));
        json_set_cstr(a, disk, "path", d->path);
        json_set_cstr(a, disk, "model", d->model);
        json_set_cstr(a, disk, "serial", d->serial);
        json_set_i64(a, disk, "sizeBytes", (int64_t)d->size_bytes);
        json_set_cstr(a, disk, "content", d->read_only ? "read-only" : content_text[d->content]);
        json_set_bool(a, disk, "usable", check_writable(d, true, NULL) == 0);
        json_set_bool(a, disk, "hasData", check_writable(d, false, NULL) == -E_EXISTS);
    }
    return list;
}
