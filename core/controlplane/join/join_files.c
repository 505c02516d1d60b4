/* See join_files.h. A pair is one file, so that certificate and key change together. */
#include "controlplane/join/join_files.h"

#include "lib/base/log.h"
#include "controlplane/join/identity_share.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"

#define NAMES "names "

void join_pair_init(struct join_pair *p)
{
    *p = (struct join_pair){0};
    buf_init(&p->names, JOIN_PEM_MOST);
    buf_init(&p->cert_pem, JOIN_PEM_MOST);
    buf_init(&p->key_pem, JOIN_PEM_MOST);
}

void join_pair_done(struct join_pair *p)
{
    if (p->key_pem.data)
        mem_wipe(p->key_pem.data, p->key_pem.cap);
    buf_done(&p->names);
    buf_done(&p->cert_pem);
    buf_done(&p->key_pem);
    crypto_key_free(p->key);
    p->key = NULL;
}

bool join_pair_there(const struct join_pair *p)
{
    return p->key != NULL;
}

static int fill(struct join_pair *p, struct str names, struct str cert_pem, struct err *err)
{
    struct cert_info info;
    int rc = cert_parse(cert_pem, &info, err);
    if (rc < 0)
        return rc;
    if (!cert_is_of_key(cert_pem, p->key))
        return err_set(err, E_INVALID, "the certificate does not match the private key");
    p->issuer_id = info.issuer_id;
    p->from_s = info.not_before_s;
    p->until_s = info.not_after_s;
    buf_append_str(&p->names, names);
    buf_append_str(&p->cert_pem, cert_pem);
    rc = crypto_key_private_pem(p->key, &p->key_pem);
    return rc < 0 || p->names.failed || p->cert_pem.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

int join_pair_set(struct join_pair *p, struct str names, struct str cert_pem, struct crypto_key *key,
                  int64_t obtained_s, struct err *err)
{
    struct join_pair fresh;
    join_pair_init(&fresh);
    fresh.key = key;
    fresh.obtained_s = obtained_s;
    int rc = fill(&fresh, names, cert_pem, err);
    if (rc < 0) {
        join_pair_done(&fresh);
        return rc;
    }
    join_pair_done(p);
    *p = fresh;
    return 0;
}

/* ---- files ---- */

static int parse_pair(struct str text, int64_t obtained_s, struct join_pair *p, struct err *err)
{
    struct str rest = text, names = STR("");
    struct crypto_key *key;
    if (str_starts(text, STR(NAMES)) && str_split(&rest, '\n', &names))
        names = str_make(names.p + strlen(NAMES), names.n - strlen(NAMES));
    ptrdiff_t end = str_find(rest, STR("-----BEGIN EC PRIVATE KEY"));
    if (end < 0)
        end = str_find(rest, STR("-----BEGIN PRIVATE KEY"));
    if (end < 0)
        return err_set(err, E_SYNTAX, "it holds no private key");
    int rc = crypto_key_parse(str_make(rest.p + end, rest.n - (size_t)end), &key, err);
    return rc < 0 ? rc : join_pair_set(p, names, str_make(rest.p, (size_t)end), key, obtained_s, err);
}

void join_files_read_pair(int dir_fd, const char *file, struct join_pair *p)
{
    CLEANUP_FREE char *text = mem_alloc(JOIN_PEM_MOST);
    struct err err = {0};
    size_t n;
    if (!text || !file_exists(dir_fd, file))
        return;
    int rc = secret_file_read(dir_fd, file, text, JOIN_PEM_MOST, &n, &err);
    if (rc == 0)
        rc = parse_pair(str_make(text, n), file_time(dir_fd, file), p, &err);
    mem_wipe(text, JOIN_PEM_MOST);
    if (rc < 0)
        log_warn("this node's %s is invalid: %s", file, err.text);
}

int join_files_write_pair(int dir_fd, const char *file, const struct join_pair *p, struct err *err)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, JOIN_PEM_MOST * 2);
    if (buf_len(&p->names))
        buf_printf(&text, NAMES STR_FMT "\n", STR_ARG(buf_str(&p->names)));
    buf_append_str(&text, buf_str(&p->cert_pem));
    buf_append_str(&text, buf_str(&p->key_pem));
    int rc = text.failed ? err_set(err, E_NOMEM, "out of memory")
                         : secret_file_write(dir_fd, file, buf_str(&text), err);
    if (text.data)
        mem_wipe(text.data, text.cap);
    return rc;
}

static void read_ca(int dir_fd, const char *file, struct buf *ret_pem)
{
    CLEANUP_FREE char *text = mem_alloc(JOIN_PEM_MOST);
    struct err err = {0};
    size_t n;
    if (!text || !file_exists(dir_fd, file))
        return;
    buf_clear(ret_pem);
    if (file_read(dir_fd, file, text, JOIN_PEM_MOST, &n, &err) < 0)
        log_warn("this node's %s is invalid: %s", file, err.text);
    else
        buf_append_str(ret_pem, str_make(text, n));
}

void join_files_read_ca(int dir_fd, struct buf *ret_pem)
{
    read_ca(dir_fd, "ca.crt", ret_pem);
}

int join_files_write_ca(int dir_fd, struct str pem, struct err *err)
{
    return file_write_atomic(dir_fd, "ca.crt", pem, 0600, err);
}

void join_files_write_discovered_ca(int dir_fd, struct str pem)
{
    struct err err = {0};
    struct buf known CLEANUP_BUF;
    buf_init(&known, JOIN_PEM_MOST);
    read_ca(dir_fd, JOIN_DISCOVERED_CA, &known);
    if (pem.n && !str_eq(buf_str(&known), pem) && file_write_atomic(dir_fd, JOIN_DISCOVERED_CA, pem, 0600, &err) < 0)
        log_warn("cannot store the cluster's CA: %s", err.text);
}

size_t join_files_read_servers(int dir_fd, struct client_server *to, size_t room)
{
    enum { MOST = CLIENT_SERVERS * SERVER_TEXT };
    CLEANUP_FREE char *text = mem_alloc(MOST);
    size_t n, count = 0;
    if (!text || file_read(dir_fd, "endpoints", text, MOST, &n, NULL) < 0)
        return 0;
    struct str rest = str_make(text, n), line;
    while (count < room && str_split(&rest, '\n', &line))
        if (server_parse(line, &to[count]) == 0)
            count++;
    return count;
}

void join_files_write_servers(int dir_fd, const struct client_server *servers, size_t count)
{
    struct buf text CLEANUP_BUF;
    struct err err = {0};
    char line[SERVER_TEXT];
    buf_init(&text, CLIENT_SERVERS * SERVER_TEXT);
    for (size_t i = 0; i < count; i++)
        buf_printf(&text, "%s\n", server_format(&servers[i], line));
    if (text.failed || file_write_atomic(dir_fd, "endpoints", buf_str(&text), 0600, &err) < 0)
        log_warn("cannot store the list of API servers: %s", err.text);
}
