/* See key_bundle.h. */
#include "controlplane/keys/key_bundle.h"

#include "controlplane/keys/ca_set.h"
#include "controlplane/keys/secret_buf.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"

enum { FILE_MOST = 32 * 1024 };

/* In the order in which they are written: where there is a certificate, there is its key. */
enum { SA_OLD, SA_KEY, CA_KEY, CA_SET, CA_CERT, NAMES };
static const char *const names[NAMES] = {
    [SA_OLD] = "sa.old", [SA_KEY] = "sa.key", [CA_KEY] = "ca.key", [CA_SET] = CA_SET_FILE, [CA_CERT] = "ca.crt"};

static int read_one(int dir_fd, const char *name, struct buf *out, struct err *err)
{
    CLEANUP_FREE char *text = mem_alloc(FILE_MOST);
    size_t n;
    if (!text)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = secret_file_read(dir_fd, name, text, FILE_MOST, &n, err);
    if (rc == 0) {
        buf_printf(out, "%s %zu\n", name, n);
        buf_append(out, text, n);
        buf_putc(out, '\n');
    }
    mem_wipe(text, FILE_MOST);
    return rc < 0 ? err_wrap(err, rc, "%s", name) : 0;
}

int key_bundle_read(int dir_fd, struct buf *out, struct err *err)
{
    int rc = 0;
    for (size_t i = 0; i < NAMES && rc == 0; i++)
        if (file_exists(dir_fd, names[i]))
            rc = read_one(dir_fd, names[i], out, err);
    if (rc == 0 && out->failed)
        rc = err_set(err, E_NOMEM, "the keys for the backup do not fit");
    return rc;
}

static int next_file(struct str *rest, struct str found[NAMES])
{
    struct str text = *rest, line, name;
    uint64_t n;
    size_t i = 0;
    if (!str_split(&text, '\n', &line) || !text.p || !str_split(&line, ' ', &name) || !line.p ||
        str_to_u64(line, &n) < 0 || n >= FILE_MOST || n + 1 > text.n || text.p[n] != '\n')
        return -E_CORRUPT;
    while (i < NAMES && !str_is(name, names[i]))
        i++;
    if (i == NAMES || found[i].p)
        return -E_CORRUPT;
    found[i] = str_make(text.p, (size_t)n);
    *rest = str_make(text.p + n + 1, text.n - (size_t)n - 1);
    return 0;
}

static int split(struct str bundle, struct str found[NAMES], struct err *err)
{
    while (bundle.n)
        if (next_file(&bundle, found) < 0)
            return err_set(err, E_CORRUPT, "the keys in the backup are malformed");
    return 0;
}

int key_bundle_ca(struct str bundle, struct pki_ca *ret_ca, struct err *err)
{
    CLEANUP_CA_SET struct ca_set set = {0};
    CLEANUP_SECRET_BUF struct buf pem;
    struct str found[NAMES] = {{0}};
    buf_init(&pem, (size_t)2 * FILE_MOST);
    int rc = split(bundle, found, err);
    if (rc < 0)
        return rc;
    if (found[CA_SET].p) {
        rc = ca_set_parse(found[CA_SET], &set, err);
        return rc < 0 ? rc : ca_set_signer(&set, CA_CLUSTER, ca_set_file_keys(found[CA_SET]), ret_ca, err);
    }
    buf_append_str(&pem, found[CA_CERT]);
    buf_append_str(&pem, found[CA_KEY]);
    return pem.failed ? err_set(err, E_NOMEM, "out of memory") : pki_ca_parse(buf_str(&pem), ret_ca, err);
}

/* 1: the same is there already. */
static int compare(int dir_fd, const char *name, struct str content, struct err *err)
{
    CLEANUP_FREE char *text = mem_alloc(FILE_MOST);
    size_t n;
    if (!text)
        return err_set(err, E_NOMEM, "out of memory");
    if (!file_exists(dir_fd, name))
        return 0;
    int rc = secret_file_read(dir_fd, name, text, FILE_MOST, &n, err);
    if (rc == 0 && !str_eq(str_make(text, n), content))
        rc = err_set(err, E_EXISTS,
                     "the data directory has keys of another cluster (%s): restore into an empty one", name);
    mem_wipe(text, FILE_MOST);
    return rc < 0 ? rc : 1;
}

int key_bundle_write(int dir_fd, struct str bundle, struct err *err)
{
    struct str found[NAMES] = {{0}};
    bool there[NAMES] = {false};
    if (split(bundle, found, err) < 0)
        return -E_CORRUPT;
    for (size_t i = 0; i < NAMES; i++) {
        int rc = found[i].p ? compare(dir_fd, names[i], found[i], err) : 0;
        if (rc < 0)
            return rc;
        there[i] = rc > 0;
    }
    for (size_t i = 0; i < NAMES; i++) {
        if (!found[i].p || there[i])
            continue;
        int rc = secret_file_holds_key(found[i]) ? secret_file_write(dir_fd, names[i], found[i], err)
                                                 : file_write_atomic(dir_fd, names[i], found[i], 0600, err);
        if (rc < 0)
            return rc;
    }
    return 0;
}
