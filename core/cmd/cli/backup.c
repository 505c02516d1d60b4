/* `keelson backup`. A former file of that name is replaced only by a complete backup. */
#include <errno.h>
#include <unistd.h>

#include "cmd/cli/backup_file.h"
#include "cmd/cli/commands.h"
#include "cmd/cli/session.h"
#include "lib/base/suggestion.h"
#include "lib/codec/status_cause.h"
#include "lib/port/workstation.h"

struct download {
    struct workstation_output out;
    uint64_t bytes;
};

static int read_at(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    const int *fd = ctx;
    size_t done = 0;
    for (ssize_t got = 1; done < n && got; done += (size_t)got)
        if ((got = pread(*fd, (char *)p + done, n - done, (off_t)(at + done))) < 0)
            return -err_from_errno(errno);
    *ret_n = done;
    return 0;
}

struct backup_source backup_file_source(int *fd, const char *name)
{
    return (struct backup_source){read_at, fd, name};
}

int backup_file_verify(int fd, const char *name, struct str passphrase,
                       struct backup_info *ret_info, struct err *err)
{
    const struct backup_source source = backup_file_source(&fd, name);
    return backup_read(&source, passphrase, &(struct backup_visitor){0}, ret_info, err);
}

static int write_piece(void *ctx, struct str bytes, struct err *err)
{
    struct download *d = ctx;
    d->bytes += bytes.n;
    return workstation_output_write(&d->out, bytes, err);
}

static int download(struct session *s, struct download *d, const char *from, bool plain,
                    struct err *err)
{
    char size[TERMINAL_SIZE_TEXT];
    struct backup_info info;
    const struct session_request r = {.path =
                                          session_path(s, MACHINE_API "/backups/", from,
                                                       plain ? "/content?plain=true" : "/content"),
                                      .sink = write_piece,
                                      .ctx = d,
                                      .progress = "downloading"};
    if (workstation_terminal_columns(d->out.fd))
        return err_set(err, E_INVALID, "a backup is not text: write it to a file");
    int rc = session_request(s, &r, NULL, err);
    if (s->status == 400 &&
        status_cause_find(s->arena, buf_str(&s->body), STATUS_CAUSE_PLAIN_REQUIRED))
        return err_set(err, E_INVALID,
                       "%s, or use --plain for a backup with unencrypted Secrets and without the "
                       "cluster's keys",
                       cstr_eq(from, "now")
                           ? "the cluster has no backup.passphrase: set one"
                           : "that backup was made without backup.passphrase: take a new one");
    if (rc < 0 || d->out.direct)
        return rc;
    /* Without the passphrase, only HTTP's framing shows that an encrypted backup is complete; and a
     * newer release may write a format that this program cannot read. */
    rc = backup_file_verify(d->out.fd, "that was downloaded", STR(""), &info, err);
    const char *kind = rc == 0                 ? "not encrypted: it has all Secrets in clear text"
                       : rc == -E_UNAUTHORIZED ? "encrypted with backup.passphrase"
                       : rc == -E_UNSUPPORTED  ? "in the format of a newer release"
                                               : NULL;
    if (kind && (rc = workstation_output_commit(&d->out, err)) == 0)
        terminal_line(stdout, "Wrote %s, %s, %s.", d->out.name, terminal_size(d->bytes, size),
                      kind);
    return rc;
}

/* Any word but `list` names a file, also one that was meant as a subcommand. */
static void note_subcommand(const char *file)
{
    static const char *const verbs[] = {"list", "create",  "delete", "get",
                                        "help", "restore", "show",   "status"};
    struct suggestion s = {.typed = str_of(file)};
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++)
        suggestion_offer(&s, verbs[i], verbs[i]);
    if (s.text[0] && s.distance <= 1 && !strpbrk(file, "./"))
        terminal_line(stderr, "Note: '%s' is the file to write. The only subcommand is list.",
                      file);
}

int backup_main(const struct args *a)
{
    struct download d = {0};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    note_subcommand(a->words[0]);
    int rc = session_open(&s, &err);
    if (rc == 0 && (rc = workstation_output_open(&d.out, a->words[0], &err)) == 0) {
        rc = download(&s, &d, a->flags[FLAG_FROM] ?: "now", a->flags[FLAG_PLAIN], &err);
        workstation_output_close(&d.out);
    }
    return session_finish(&s, rc, &err);
}
