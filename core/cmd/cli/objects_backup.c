/* See objects_backup.h. */
#include "cmd/cli/objects_backup.h"

#include <unistd.h>

#include "cmd/cli/backup_file.h"
#include "cmd/cli/config_file.h"
#include "cmd/cli/input.h"
#include "cmd/cli/spool.h"

int objects_backup_passphrase(struct arena *a, const struct objects_backup *b,
                              struct str *ret_passphrase, struct err *err)
{
    struct str text = STR("");
    struct json *keys;
    int rc = 0;
    if (b->config) {
        if ((rc = config_file_read(a, b->config, &text, err)) < 0 ||
            (rc = config_file_parse(a, b->config, text, &keys, err)) < 0)
            return rc;
        text = json_path_str(keys, "backup.passphrase");
    } else if (b->passphrase_file) {
        return input_read_passphrase(a, b->passphrase_file, ret_passphrase, err);
    }
    *ret_passphrase = text;
    return 0;
}

int objects_backup_ask(struct arena *a, const char *name, struct str *ret_passphrase,
                       struct err *err)
{
    if (!isatty(0))
        return err_set(err, E_UNAUTHORIZED,
                       "backup %s is encrypted: give --config or --passphrase-file", name);
    return terminal_read_secret(a, "Backup passphrase", ret_passphrase, err);
}

/* Without the right passphrase, backup_read fails before it has visited a value. */
static int read_source(struct session *s, const struct objects_backup *b,
                       const struct backup_source *source, const struct backup_visitor *visitor,
                       struct backup_info *ret_info, struct err *err)
{
    const struct backup_visitor *first = b->first ? b->first : visitor;
    struct str passphrase;
    int rc = objects_backup_passphrase(s->arena, b, &passphrase, err);
    if (rc == 0)
        rc = backup_read(source, passphrase, first, ret_info, err);
    if (rc == -E_UNAUTHORIZED && !b->config && !b->passphrase_file &&
        (rc = objects_backup_ask(s->arena, source->name, &passphrase, err)) == 0)
        rc = backup_read(source, passphrase, first, ret_info, err);
    return rc < 0 || !b->first ? rc : backup_read(source, passphrase, visitor, ret_info, err);
}

static int read_file(struct session *s, const struct objects_backup *b,
                     const struct backup_visitor *visitor, struct backup_info *ret_info,
                     struct err *err)
{
    int64_t size_bytes;
    int fd, rc = input_open(b->file, &fd, &size_bytes, err);
    if (rc < 0)
        return rc;
    const struct backup_source source = backup_file_source(&fd, b->file);
    rc = size_bytes < 0 ? err_set(err, E_INVALID, "%s is not a regular file", b->file)
                        : read_source(s, b, &source, visitor, ret_info, err);
    close(fd);
    return rc;
}

static int write_spool(void *ctx, struct str bytes, struct err *err)
{
    return spool_append(ctx, bytes, err);
}

static int read_spool(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    return spool_read(ctx, at, p, n, ret_n);
}

int objects_backup_read(struct session *s, const struct objects_backup *b,
                        const struct backup_visitor *visitor, struct backup_info *ret_info,
                        struct err *err)
{
    struct spool *download;
    if (b->file)
        return read_file(s, b, visitor, ret_info, err);
    int rc = spool_new(&download, err);
    if (rc < 0)
        return rc;
    const struct backup_source source = {.read = read_spool, .ctx = download, .name = b->from};
    /* A file without a passphrase is accepted, because the spool encrypts it. */
    const struct session_request request = {
        .path = session_path(s, MACHINE_API "/backups/", b->from, "/content?plain=true"),
        .sink = write_spool,
        .ctx = download,
        .progress = "downloading"};
    if ((rc = session_request(s, &request, NULL, err)) == 0)
        rc = read_source(s, b, &source, visitor, ret_info, err);
    spool_free(download);
    return rc;
}
