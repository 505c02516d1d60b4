/*
 * Finds the rescue port's credentials in the data directory. See logs.h and rescue.h. It asks no
 * other process, because none may be running.
 *
 * A machine can have the files of a worker and of a control plane node, from different clusters.
 * Only one set counts: that of its configured role if there is one, else the other.
 */
#include <fcntl.h>
#include <unistd.h>

#include "controlplane/join/join_files.h"
#include "controlplane/keys/ca_set.h"
#include "controlplane/keys/secret_buf.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/clock.h"
#include "lib/net/revocation_list.h"
#include "lib/port/credentials.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"
#include "machine/config/config.h"
#include "machine/init/machine.h"
#include "machine/init/operations/logs.h"
#include "machine/init/operations/rescue.h"
#include "machine/init/setup/setup_layers.h"

enum { PEM_MAX_BYTES = 32 * 1024 };

struct credentials {
    struct str ca;            /* of the cluster that the node is part of */
    struct str ca_key;        /* on a control plane node */
    struct str ca_set;        /* there, after a rotation */
    bool rotated;             /* also if that file cannot be decrypted */
    struct str pin;           /* JOIN_CA_PIN of a worker */
    struct str discovered_ca; /* that the join token has signed */
    struct str serving;       /* a worker's certificate and key */
};

/* With pread, because `keys` shares the offset of the CA's descriptor. Empty if it is no file. */
static struct str read_fd(struct arena *a, int fd)
{
    char *text = fd >= 0 ? arena_alloc(a, PEM_MAX_BYTES) : NULL;
    ssize_t n = text ? pread(fd, text, PEM_MAX_BYTES, 0) : 0;
    return n > 0 ? str_make(text, (size_t)n) : STR("");
}

/* Unprivileged processes own these directories, so links are not followed. */
static struct str read_file(struct arena *a, int data_fd, const char *path)
{
    int fd;
    if (data_fd < 0 || path_open_plain(data_fd, path, O_RDONLY | O_NONBLOCK, false, &fd) < 0)
        return STR("");
    struct str text = read_fd(a, fd);
    close(fd);
    return text;
}

struct str rescue_read_secret(const struct operation_call *call, int data_fd, enum role_id owner,
                              const char *path)
{
    char *text = arena_alloc(call->arena, PEM_MAX_BYTES), opened[PATH_FD_TEXT];
    size_t n = 0;
    int fd;
    if (!text || data_fd < 0 ||
        path_open_plain(data_fd, path, O_RDONLY | O_NONBLOCK, false, &fd) < 0)
        return STR("");
    if (secret_file_load_key(call->key_fd, role_get(owner)->name, NULL) < 0 ||
        secret_file_read(FILE_HERE, path_of_fd(fd, opened), text, PEM_MAX_BYTES, &n, NULL) < 0)
        n = 0;
    close(fd);
    return str_make(text, n);
}

static bool has_ca(const struct credentials *c)
{
    return c->ca.n || c->discovered_ca.n;
}

static struct credentials find_credentials(const struct operation_call *call)
{
    struct arena *a = call->arena;
    int fd;
    if (file_open_dir(FILE_HERE, call->data_dir, &fd, NULL) < 0)
        fd = -1;
    struct credentials worker = {.ca = read_file(a, fd, "node/ca.crt"),
                                 .discovered_ca = read_file(a, fd, "node/" JOIN_DISCOVERED_CA),
                                 .serving =
                                     rescue_read_secret(call, fd, ROLE_NODE, "node/serving.pem")};
    struct credentials control = {.ca = read_file(a, fd, "keys/ca.crt"),
                                  .ca_key = rescue_read_secret(call, fd, ROLE_KEYS, "keys/ca.key")};
    control.ca_set = rescue_read_secret(call, fd, ROLE_KEYS, "keys/" CA_SET_FILE);
    control.rotated = read_file(a, fd, "keys/" CA_SET_FILE).n > 0;
    worker.pin = read_file(a, fd, "node/" JOIN_CA_PIN);
    if (!control.ca.n)
        control.discovered_ca = read_file(a, fd, "store/" JOIN_DISCOVERED_CA);
    if (fd >= 0)
        close(fd);
    if (has_ca(&worker) && (json_path_bool(call->arguments, "worker", false) || !has_ca(&control)))
        return worker;
    return control;
}

static void trust(struct buf *anchors, struct str pem)
{
    struct cert_info info;
    if (pem.n && cert_parse(pem, &info, NULL) == 0)
        buf_printf(anchors, STR_FMT "\n", STR_ARG(pem));
}

static int issue(struct operation_call *call, const struct pki_ca *ca,
                 const struct machine_net *net, struct err *err)
{
    CLEANUP_BUF struct buf pem;
    struct crypto_key *key = NULL;
    struct pki_subject subject = {
        .node_name = json_path_cstr(call->arguments, "name"), .net = net, .endpoint = ""};
    buf_init(&pem, PEM_MAX_BYTES);
    int rc = config_node_name_ok(str_of(subject.node_name))
                 ? crypto_key_parse(json_path_str(call->arguments, "publicKey"), &key, err)
                 : err_set(err, E_INVALID, "the node's name is not a host name");
    if (rc == 0)
        rc = pki_issue(ca, KEYS_KUBELET_SERVING, &subject, key, clock_realtime_ns() / 1000000000,
                       &pem, NULL, err);
    crypto_key_free(key);
    struct json *addresses = json_array_at(call->arena, call->result, "addresses");
    for (size_t i = 0; i < net->addr_count; i++) {
        char text[NET_ADDR_TEXT];
        net_addr_format(&net->addrs[i], false, text);
        json_append(call->arena, addresses, json_new_cstr(call->arena, text));
    }
    if (rc == 0)
        json_set_str(call->arena, call->result, "certificate", buf_str(&pem));
    return rc;
}

static void use_serving_pair(struct operation_call *call, struct str pem)
{
    struct cert_info info;
    if (pem.n && cert_parse(pem, &info, NULL) == 0 && cert_matches_key_pem(pem, pem) &&
        info.not_after_s > clock_realtime_ns() / 1000000000) {
        json_set_str(call->arena, call->result, "certificate", pem);
        json_set_str(call->arena, call->result, "key", pem);
    }
}

/* join.ca_hash and `ca` of keelson.yaml may name a CA that has been revoked since. */
static int use_ca_set(struct operation_call *call, struct str text, const struct machine_net *net,
                      struct err *err)
{
    CLEANUP_CA_SET struct ca_set set = {0};
    struct pki_ca ca;
    int rc = ca_set_parse(text, &set, err);
    if (rc < 0 || (rc = ca_set_signer(&set, CA_CLUSTER, ca_set_file_keys(text), &ca, err)) < 0)
        return rc;
    json_set_str(call->arena, call->result, "ca", buf_str(&ca.trust_pem));
    rc = issue(call, &ca, net, err);
    pki_ca_done(&ca);
    return rc;
}

static int add_revocations(struct operation_call *call, struct err *err)
{
    int data_fd, fd;
    size_t n;
    if (file_open_dir(FILE_HERE, call->data_dir, &data_fd, NULL) < 0)
        return 0;
    int rc = path_open_plain(data_fd, "node/" REVOCATIONS_FILE, O_RDONLY | O_NONBLOCK, false, &fd);
    close(data_fd);
    if (rc < 0)
        return 0;
    CLEANUP_FREE char *text = mem_alloc(REVOCATION_LIST_MAX_BYTES);
    rc = text ? file_read_fd(fd, text, REVOCATION_LIST_MAX_BYTES, &n, err)
              : err_set(err, E_NOMEM, "out of memory");
    close(fd);
    if (rc < 0)
        return err_wrap(err, rc, "node/" REVOCATIONS_FILE);
    json_set_str(call->arena, call->result, "revocations", str_make(text, n));
    return 0;
}

int operation_rescue_identity(struct operation_call *call, struct err *err)
{
    CLEANUP_BUF struct buf anchors;
    struct credentials c = find_credentials(call);
    struct str signer = c.ca.n ? arena_join(call->arena, (struct str[]){c.ca, c.ca_key}, 2)
                               : read_fd(call->arena, call->input_fd);
    struct machine_net net;
    struct pki_ca ca;
    buf_init(&anchors, (size_t)4 * PEM_MAX_BYTES);
    machine_net_of_host(call->data_dir, &net);
    setup_forget_key(call->key_fd);
    int rc = add_revocations(call, err);
    if (rc < 0 || (rc = logs_drop_rights(err)) < 0)
        return rc;
    if (call->on_installer)
        json_set_bool(call->arena, call->result, "installer", true);
    if (c.rotated)
        json_set_bool(call->arena, call->result, "rotated", true);
    if (c.ca_set.n)
        return use_ca_set(call, c.ca_set, &net, err);
    if (c.pin.n)
        json_set_str(call->arena, call->result, "supersededPin", c.pin);
    trust(&anchors, c.ca);
    if (!c.rotated)
        trust(&anchors, c.discovered_ca);
    if (signer.n && pki_ca_parse(signer, &ca, NULL) == 0) {
        if (!c.ca.n)
            trust(&anchors, buf_str(&ca.cert_pem));
        rc = issue(call, &ca, &net, err);
        pki_ca_done(&ca);
    } else {
        use_serving_pair(call, c.serving);
    }
    json_set_str(call->arena, call->result, "ca", buf_str(&anchors));
    return anchors.failed ? err_set(err, E_NOMEM, "out of memory") : rc;
}

static int open_signer(const struct credentials *c, struct arena *a, struct pki_ca *ret_ca,
                       struct err *err)
{
    CLEANUP_CA_SET struct ca_set set = {0};
    if (!c->ca_key.n && !c->ca_set.n)
        return err_set(err, E_CONFLICT,
                       "this node cannot read the cluster's CA key: use a control plane node");
    if (!c->rotated)
        return pki_ca_parse(arena_join(a, (struct str[]){c->ca, c->ca_key}, 2), ret_ca, err);
    const int rc = ca_set_parse(c->ca_set, &set, err);
    return rc < 0 ? rc : ca_set_signer(&set, CA_CLUSTER, ca_set_file_keys(c->ca_set), ret_ca, err);
}

int operation_rescue_kubeconfig(struct operation_call *call, struct err *err)
{
    CLEANUP_SECRET_BUF struct buf text;
    struct pki_ca ca;
    bool has_passphrase = false;
    buf_init(&text, (size_t)4 * PEM_MAX_BYTES);
    int rc = rescue_check_passphrase(call, &has_passphrase, err);
    if (rc == 0 && !has_passphrase)
        return err_set(err, E_FORBIDDEN, "this node has no recovery passphrase");
    if (rc < 0 || (rc = rescue_select_key(call, err)) < 0)
        return rc;
    const char *server = call->on_installer ? rescue_installed_server(call) : NULL;
    const struct credentials c = find_credentials(call);
    setup_forget_key(call->key_fd);
    if ((rc = logs_drop_rights(err)) < 0 || (rc = open_signer(&c, call->arena, &ca, err)) < 0)
        return rc;
    rc = pki_admin_kubeconfig(&ca, "keelson",
                              server ? server : json_path_cstr(call->arguments, "server"),
                              clock_realtime_ns() / 1000000000, &text, err);
    pki_ca_done(&ca);
    json_set_str(call->arena, call->result, "kubeconfig", buf_str(&text));
    return rc;
}
