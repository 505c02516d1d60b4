/* See lib/port/secret_file.h. */
#include "lib/port/secret_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/assert.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/port/key_wrap.h"

#define MAGIC "keelson-sealed-1 "

enum { HEADER_MAX_BYTES = 48, OVERHEAD_BYTES = HEADER_MAX_BYTES + WRAP_OVERHEAD_BYTES };

/* A credential of the process, so it has no other owner. */
static struct {
    char header[HEADER_MAX_BYTES]; /* "": there is no key */
    uint8_t key[AEAD_KEY_BYTES];
} own;

int secret_file_set_key(const uint8_t disk_key[DISK_KEY_BYTES], const char *scope)
{
    mem_wipe(&own, sizeof own);
    if (!disk_key)
        return 0;
    STR_MUST_FORMAT(own.header, sizeof own.header, MAGIC "%.24s\n", scope);
    int rc = hmac_sha256(str_make(disk_key, DISK_KEY_BYTES), str_of(own.header), own.key);
    if (rc < 0)
        mem_wipe(&own, sizeof own);
    return rc;
}

int secret_file_load_key(int fd, const char *scope, struct err *err)
{
    uint8_t key[DISK_KEY_BYTES];
    if (fd >= 0 && pread(fd, key, sizeof key, 0) != sizeof key)
        return err_set(err, E_IO, "cannot read the disk key from memory");
    int rc = secret_file_set_key(fd >= 0 ? key : NULL, scope);
    mem_wipe(key, sizeof key);
    return rc < 0 ? err_set(err, -rc, "the disk key: %s", err_text(rc)) : 0;
}

bool secret_file_has_key(void)
{
    return own.header[0];
}

int secret_file_derive_key(struct str purpose, uint8_t ret_key[SHA256_BYTES])
{
    ASSERT(secret_file_has_key());
    return hmac_sha256(str_make(own.key, sizeof own.key), purpose, ret_key);
}

/* ---- single files ---- */

struct raw_file {
    char *bytes;
    size_t size, capacity;
};

static void raw_file_done(struct raw_file *f)
{
    mem_free_secret(f->bytes, f->capacity);
}

#define CLEANUP_RAW_FILE __attribute__((cleanup(raw_file_done)))

static int raw_file_read(struct raw_file *f, int at_fd, const char *path, struct err *err)
{
    struct stat st;
    int fd, rc = file_open_nonblocking(at_fd, path, &fd, err);
    if (rc < 0)
        return rc;
    if (fstat(fd, &st) < 0)
        rc = err_set_errno(err, "stat");
    else if (st.st_size > SECRET_FILE_MAX_BYTES + OVERHEAD_BYTES)
        rc = err_set(err, E_TOO_LARGE, "is larger than %d bytes", SECRET_FILE_MAX_BYTES);
    else if (!(f->bytes = mem_alloc(f->capacity = (size_t)st.st_size + 1)))
        rc = err_set(err, E_NOMEM, "out of memory");
    else
        rc = file_read_fd(fd, f->bytes, f->capacity, &f->size, err);
    close(fd);
    return rc < 0 ? err_wrap(err, rc, "%s", path) : 0;
}

static int decrypt(const char *path, struct str stored, char *buffer, struct err *err)
{
    const struct str header = str_of(own.header);
    int rc = crypto_unwrap(own.key, header, str_make(stored.p + header.n, stored.n - header.n),
                           (uint8_t *)buffer);
    if (rc == -E_CORRUPT)
        return err_set(err, E_CORRUPT,
                       "%s: cannot decrypt: the file is damaged, or is from another node", path);
    return rc < 0 ? err_set(err, -rc, "%s: %s", path, err_text(rc)) : 0;
}

int secret_file_read(int at_fd, const char *path, char *buffer, size_t size, size_t *ret_n,
                     struct err *err)
{
    CLEANUP_RAW_FILE struct raw_file f = {0};
    int rc = raw_file_read(&f, at_fd, path, err);
    if (rc < 0)
        return rc;
    const struct str stored = str_make(f.bytes, f.size);
    const bool encrypted = str_starts(stored, STR(MAGIC));
    const size_t overhead = encrypted ? strlen(own.header) + WRAP_OVERHEAD_BYTES : 0;
    if (encrypted && (!secret_file_has_key() || !str_starts(stored, str_of(own.header))))
        return err_set(err, E_PERM,
                       "%s: is encrypted with a key that a TPM seals, which this process lacks",
                       path);
    if (stored.n < overhead)
        return err_set(err, E_CORRUPT, "%s: is truncated", path);
    const size_t n = stored.n - overhead;
    if (n >= size)
        return err_set(err, E_TOO_LARGE, "%s: is larger than %zu bytes", path, size - 1);
    if (!encrypted)
        memcpy(buffer, stored.p, n);
    else if ((rc = decrypt(path, stored, buffer, err)) < 0)
        return rc;
    buffer[n] = 0;
    *ret_n = n;
    return 0;
}

int secret_file_write(int at_fd, const char *path, struct str content, struct err *err)
{
    const struct str header = str_of(own.header);
    if (content.n > SECRET_FILE_MAX_BYTES)
        return err_set(err, E_TOO_LARGE, "%s: is larger than %d bytes", path,
                       SECRET_FILE_MAX_BYTES);
    if (!secret_file_has_key())
        return file_replace_secret(at_fd, path, content, 0600, err);
    const size_t n = header.n + content.n + WRAP_OVERHEAD_BYTES;
    CLEANUP_FREE uint8_t *stored = mem_alloc(n);
    int rc = stored ? crypto_wrap(own.key, header, content, stored + header.n) : -E_NOMEM;
    if (rc < 0)
        return err_set(err, -rc, "%s: encrypt: %s", path, err_text(rc));
    memcpy(stored, header.p, header.n);
    return file_replace_secret(at_fd, path, str_make(stored, n), 0600, err);
}

/* Renamed first, so that no power cut leaves zeros under its name. */
int secret_file_remove(int at_fd, const char *path, struct err *err)
{
    char temporary[PATH_MAX];
    if (!str_format(temporary, sizeof temporary, "%s.new", path))
        return err_set(err, E_TOO_LARGE, "path is too long");
    int rc = file_erase(at_fd, temporary, err);
    if (rc < 0 || !file_exists(at_fd, path))
        return rc;
    if ((rc = file_rename(at_fd, path, temporary)) < 0)
        return err_set(err, -rc, "%s: remove: %s", path, err_text(rc));
    return file_erase(at_fd, temporary, err);
}

/* ---- directories ---- */

enum form { FORM_OTHER, FORM_CLEAR, FORM_ENCRYPTED };

bool secret_file_holds_key(struct str content)
{
    return str_find(content, STR("PRIVATE KEY-----")) >= 0;
}

static enum form form_of(const char *name, struct str stored, const char *const *names)
{
    if (str_starts(stored, STR(MAGIC)))
        return FORM_ENCRYPTED;
    for (; names && *names; names++)
        if (cstr_eq(name, *names))
            return FORM_CLEAR;
    return secret_file_holds_key(stored) ? FORM_CLEAR : FORM_OTHER;
}

struct visitor {
    const char *const *names;
    secret_file_list_fn *list; /* NULL: the files are migrated */
    void *ctx;
};

static int visit(int dir_fd, const char *name, const struct visitor *v, struct err *err)
{
    CLEANUP_RAW_FILE struct raw_file f = {0};
    struct stat st;
    if (str_ends(str_of(name), STR(".new")))
        return v->list ? 0 : file_erase(dir_fd, name, err);
    if ((!v->list && !secret_file_has_key()) ||
        fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) < 0 || !S_ISREG(st.st_mode) ||
        st.st_size > SECRET_FILE_MAX_BYTES + OVERHEAD_BYTES)
        return 0;
    int rc = raw_file_read(&f, dir_fd, name, err);
    if (rc < 0)
        return rc == -E_NOT_FOUND ? 0 : rc;
    const enum form form = form_of(name, str_make(f.bytes, f.size), v->names);
    if (v->list && form != FORM_OTHER)
        v->list(v->ctx, name, form == FORM_ENCRYPTED);
    if (v->list || form != FORM_CLEAR)
        return 0;
    return secret_file_write(dir_fd, name, str_make(f.bytes, f.size), err);
}

static int visit_all(int at_fd, const char *path, const struct visitor *v, struct err *err)
{
    int fd, rc = file_open_dir(at_fd, path, &fd, err);
    if (rc < 0)
        return rc;
    DIR *dir = fdopendir(fd);
    if (!dir) {
        close(fd);
        return err_set(err, E_NOMEM, "%s: out of memory", path);
    }
    for (const struct dirent *e; rc == 0 && (e = readdir(dir));)
        rc = visit(fd, e->d_name, v, err);
    closedir(dir);
    return rc;
}

int secret_file_migrate(int dir_fd, const char *const *names, struct err *err)
{
    return visit_all(dir_fd, ".", &(struct visitor){.names = names}, err);
}

int secret_file_list(int at_fd, const char *dir, const char *const *names, secret_file_list_fn *fn,
                     void *ctx, struct err *err)
{
    const struct visitor v = {names, fn, ctx};
    return file_exists(at_fd, dir) ? visit_all(at_fd, dir, &v, err) : 0;
}
