/* See disk_replace.h. */
#include "lib/port/disk_replace.h"

int disk_replace_with(const struct disk *d, const char *name, const char *temporary,
                      disk_fill_fn *fill, void *ctx)
{
    struct disk_file *file;
    int rc = d->ops->open(d->ctx, temporary, true, &file);
    if (rc < 0)
        return rc;
    rc = d->ops->truncate(d->ctx, file, 0);
    if (rc == 0)
        rc = fill(ctx, d, file);
    if (rc == 0)
        rc = d->ops->sync(d->ctx, file);
    d->ops->close(d->ctx, file);
    if (rc == 0)
        rc = d->ops->rename(d->ctx, temporary, name);
    if (rc == 0)
        return d->ops->sync_dir(d->ctx);
    d->ops->unlink(d->ctx, temporary);
    return rc;
}

static int write_content(void *ctx, const struct disk *d, struct disk_file *file)
{
    const struct str *content = ctx;
    return d->ops->write(d->ctx, file, 0, content->p, content->n);
}

int disk_replace(const struct disk *d, const char *name, const char *temporary, struct str content)
{
    return disk_replace_with(d, name, temporary, write_content, &content);
}
