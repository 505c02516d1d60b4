/* See page_plan.h. */
#include "machine/install/page/page_plan.h"

#include "controlplane/api/auth/signed_code.h"
#include "controlplane/keys/key_bundle.h"
#include "controlplane/keys/passphrase.h"
#include "controlplane/keys/secret_buf.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/backup_partition.h"
#include "lib/codec/passphrase_text.h"
#include "lib/codec/time.h"
#include "lib/codec/yaml/yaml.h"
#include "lib/net/url.h"
#include "machine/config/config.h"
#include "machine/install/page/backup_nodes.h"
#include "machine/install/page/hardware_fit.h"

enum { ARENA_BYTES = 64 * CONFIG_FILE_MOST };

const char *const page_file_names[] = {[PAGE_KUBECONFIG] = "admin.kubeconfig",
                                       [PAGE_PASSPHRASE] = PASSPHRASE_FILE,
                                       [PAGE_BACKUP_PASSPHRASE] = "backup-passphrase.txt"};

/* While a plan is made. */
struct draft {
    struct page_plan *plan;
    struct arena *arena;
    const struct page_plan_input *in;
    struct config *given;    /* what the user's file says */
    struct json *given_tree; /* the same, normalized */
    struct backup_nodes nodes;
    struct pki_ca ca;
};

static bool has(const struct json *config, const char *path)
{
    return !json_absent(json_path(config, path));
}

/* Generates it, unless keelson.yaml has one. */
static void hand_out_passphrase(struct draft *d, const char *path, enum page_file file)
{
    struct page_plan *p = d->plan;
    char generated[PASSPHRASE_RECOVERY_GROUPS * PASSPHRASE_GROUP_BYTES];
    struct str passphrase = json_path_str(p->config, path);
    if (!passphrase.n) {
        passphrase_generate(generated, PASSPHRASE_RECOVERY_GROUPS);
        passphrase = str_of(generated);
    }
    json_set_path(d->arena, p->config, path, json_new_str(d->arena, passphrase));
    p->files[file] = str_of(arena_printf(d->arena, STR_FMT "\n", STR_ARG(passphrase)));
}

static void protect_secrets(struct draft *d)
{
    static const char removes[] = "boot_partition.remove_secrets";
    struct page_plan *p = d->plan;
    hand_out_passphrase(d, "encryption.recovery_passphrase", PAGE_PASSPHRASE);
    if (!has(p->config, "backup.passphrase") && p->purpose != PAGE_JOIN &&
        !d->nodes.sets_passphrase)
        hand_out_passphrase(d, "backup.passphrase", PAGE_BACKUP_PASSPHRASE);
    if (!has(p->config, "backup.passphrase") && d->given->join.role == JOIN_CONTROL_PLANE)
        json_set_bool(d->arena, p->summary, "lacksBackupPassphrase", true);
    /* Without a TPM, the state partition is as readable as the boot partition. */
    if (!json_path_bool(d->in->machine, "hardware.tpm", false) ||
        !json_path_bool(p->config, "encryption.tpm", true) ||
        !json_path_bool(p->config, removes, true))
        return;
    json_set_path(d->arena, p->config, removes, json_new_bool(d->arena, true));
    json_set_bool(d->arena, p->summary, "protectedByTpm", true);
}

static int read_config(struct draft *d, struct err *err)
{
    struct page_plan *p = d->plan;
    struct json *config;
    int rc =
        config_read_text(d->arena, "keelson.yaml", d->in->config, d->given, &d->given_tree, err);
    if (rc < 0 || (rc = config_parse_yaml(d->arena, d->in->config, &config, NULL, err)) < 0)
        return rc;
    if (d->given->tolerated.problem.code)
        return err_set(err, E_INVALID, "%s", d->given->tolerated.problem.text);
    p->config = json_absent(config) ? json_new(d->arena, JSON_OBJECT) : config;
    if (has(config, "install"))
        return err_set(err, E_INVALID,
                       "remove install from keelson.yaml: you choose the disk here");
    return 0;
}

static int check_purpose(const struct draft *d, struct err *err)
{
    const struct json *config = d->plan->config;
    const enum page_purpose purpose = d->in->purpose;
    if (purpose == PAGE_JOIN && !d->given->join_token[0])
        return err_set(err, E_INVALID,
                       "keelson.yaml has no join.token: create the file in the cluster's web "
                       "console, under Nodes, Add a node");
    if (purpose != PAGE_JOIN && has(config, "join"))
        return err_set(err, E_INVALID, "keelson.yaml has join: remove it, or join that cluster");
    if (purpose != PAGE_RESTORE && has(config, "restore"))
        return err_set(err, E_INVALID, "keelson.yaml has restore: remove it, or restore a backup");
    if (purpose == PAGE_RESTORE && has(config, "store.etcd"))
        return err_set(err, E_INVALID, "restore does not apply to store.etcd: use etcd's tools");
    if (purpose == PAGE_RESTORE && !d->in->backup)
        return err_set(err, E_CONFLICT, "upload the backup first");
    return 0;
}

/* A node without its NIC cannot be reached to correct that. */
static int check_nics(const struct draft *d, struct err *err)
{
    const int rc = hardware_fit_nics(d->in->machine, json_get(d->given_tree, "network"), err);
    return rc < 0 ? err_wrap(err, rc, "network") : 0;
}

static int take_backup_value(void *ctx, struct store_value *v, struct err *err)
{
    struct draft *d = ctx;
    const int rc = backup_nodes_add(&d->nodes, store_value_key(v), store_value_bytes(v));
    return rc < 0 ? err_set(err, -rc, "out of memory") : 0;
}

static int take_backup_ca(void *ctx, struct str bundle, struct err *err)
{
    struct draft *d = ctx;
    pki_ca_done(&d->ca);
    return key_bundle_ca(bundle, &d->ca, err);
}

/* A space that was pasted along must not become part of the passphrase of later backups. */
static void keep_passphrase(struct draft *d, size_t form)
{
    struct passphrase_forms forms;
    passphrase_forms_init(&forms, str_of(d->given->passphrase));
    json_set_path(d->arena, d->plan->config, "backup.passphrase",
                  json_new_str(d->arena, arena_str(d->arena, forms.at[form])));
    mem_wipe(&forms, sizeof forms);
}

static int take_backup_header(void *ctx, const struct backup_info *info, struct err *err)
{
    (void)err;
    backup_volumes_begin(&((struct draft *)ctx)->nodes.volumes, info);
    return 0;
}

static int read_backup(struct draft *d, struct err *err)
{
    const struct backup_visitor visitor = {
        .header = take_backup_header, .keys = take_backup_ca, .value = take_backup_value, .ctx = d};
    struct backup_info info;
    char time[TIME_TEXT];
    d->nodes = (struct backup_nodes){.arena = d->arena,
                                     .machine = d->in->machine,
                                     .given = d->given_tree,
                                     .chosen = d->in->replaces,
                                     .volumes = {.arena = d->arena}};
    const int rc = backup_read(d->in->backup, str_of(d->given->passphrase), &visitor, &info, err);
    backup_volumes_done(&d->nodes.volumes);
    if (rc < 0) /* E_UNAUTHORIZED would be about the session */
        return rc == -E_NOMEM ? rc : -(err->code = E_INVALID);
    if (info.sealed)
        keep_passphrase(d, info.passphrase_form);
    struct json *backup = json_object_at(d->arena, d->plan->summary, "backup");
    time_format(info.time_s * 1000000, time);
    json_set_cstr(d->arena, backup, "time", time);
    json_set_i64(d->arena, backup, "objects", (int64_t)info.values);
    json_set_bool(d->arena, backup, "hasKeys", info.has_keys);
    struct json *nodes = json_array_at(d->arena, backup, "nodes");
    for (const struct json *node = json_first(d->nodes.nodes); node; node = node->next)
        json_append(d->arena, nodes, json_clone(d->arena, node));
    if (d->nodes.volumes.volumes)
        json_set(d->arena, backup, "volumes", d->nodes.volumes.volumes);
    if (d->nodes.volumes.omitted)
        json_set_i64(d->arena, backup, "omittedVolumes", (int64_t)d->nodes.volumes.omitted);
    json_set_cstr(d->arena, d->plan->config, "restore", BACKUP_PARTITION);
    return 0;
}

/* Also validates it, as the node will. */
static int write_config(const struct json *config, struct buf *out, struct config *scratch,
                        struct err *err)
{
    yaml_write(out, config);
    if (out->failed || buf_len(out) >= CONFIG_FILE_MOST)
        return err_set(err, E_TOO_LARGE, "keelson.yaml must be smaller than %d KiB",
                       CONFIG_FILE_MOST >> 10);
    return config_parse("the resulting keelson.yaml", buf_str(out), scratch, err);
}

static int replace_node(struct draft *d, struct err *err)
{
    CLEANUP_SECRET_BUF struct buf text;
    struct json *config = d->plan->config;
    const struct str name = d->in->replaces;
    buf_init(&text, CONFIG_FILE_MOST);
    if (!json_get_str(d->nodes.nodes, name))
        return err_set(err, E_INVALID, "the backup has no node " STR_FMT, STR_ARG(name));
    if (json_path_bool(json_get_str(d->nodes.nodes, name), "tooLarge", false))
        return err_set(err, E_INVALID,
                       "the settings of " STR_FMT " are too large to read: replace no node, and "
                       "set name in keelson.yaml",
                       STR_ARG(name));
    if (d->given->name[0] && !str_is(name, d->given->name))
        return err_set(err, E_INVALID, "keelson.yaml has another name than the node to replace");
    json_set_str(d->arena, config, "name", name);
    for (const struct json *v = json_first(d->nodes.chosen_values); v; v = v->next)
        json_set_path(d->arena, config, v->key.p, json_clone(d->arena, v));
    json_set_str(d->arena, d->plan->summary, "replaces", name);
    return write_config(config, &text, d->given, err);
}

static const char *cluster_name(const struct draft *d)
{
    return d->given->name[0] ? d->given->name : "keelson";
}

/* In the node's order: that of the backup, that of keelson.yaml, a new one. */
static int obtain_ca(struct draft *d, struct err *err)
{
    if (d->ca.key)
        return 0;
    if (d->given->ca_pem[0])
        return pki_ca_parse(str_of(d->given->ca_pem), &d->ca, err);
    const int rc = pki_ca_make_backdated(cluster_name(d), d->in->now_s, &d->ca, err);
    if (rc < 0)
        return rc;
    struct json *ca = json_object_at(d->arena, d->plan->config, "ca");
    json_set_str(d->arena, ca, "cert", buf_str(&d->ca.cert_pem));
    json_set_str(d->arena, ca, "key", buf_str(&d->ca.key_pem));
    return 0;
}

static bool is_own_address(const struct page_plan_input *in, struct str endpoint)
{
    struct net_addr at;
    if (net_addr_parse(endpoint, true, &at) < 0 || at.port != in->port)
        return false;
    for (size_t i = 0; i < in->net->addr_count; i++)
        if (net_addr_same_ip(&in->net->addrs[i], &at))
            return true;
    return false;
}

static bool find_static_address(const struct json *config, struct net_addr *ret_addr)
{
    const struct json *network = json_get(config, "network");
    const struct json *first = json_first(json_get(network, "interfaces"));
    struct str cidr = json_str(json_first(json_get(first ? first : network, "addresses"))), ip;
    return str_split(&cidr, '/', &ip) && net_addr_parse(ip, false, ret_addr) == 0;
}

/* HOST:PORT of the installed node's API. A name or a forwarded port by which the client has come
 * must be in its certificate, and so becomes `endpoint`. */
static int choose_endpoint(struct draft *d, const char **ret_endpoint, struct err *err)
{
    const struct page_plan_input *in = d->in;
    struct net_addr at = d->given->network.virtual_addr;
    char text[NET_ADDR_TEXT];
    const bool has_port = str_find_byte(in->host, ':') >= 0 && !str_ends(in->host, STR("]"));
    const char *endpoint =
        arena_printf(d->arena, STR_FMT "%s", STR_ARG(in->host), has_port ? "" : ":443");
    const bool direct = is_own_address(in, str_of(endpoint));
    if (d->given->endpoint[0]) {
        endpoint = d->given->endpoint;
    } else if (at.family || (direct && find_static_address(d->plan->config, &at))) {
        at.port = in->port;
        endpoint = arena_strdup(d->arena, net_addr_format(&at, true, text));
    } else if (!config_endpoint_ok(str_of(endpoint))) {
        return err_set(err, E_INVALID, "the Host header is not HOST:PORT: set endpoint");
    } else if (!direct) {
        json_set_cstr(d->arena, d->plan->config, "endpoint", endpoint);
    }
    *ret_endpoint = endpoint;
    return 0;
}

static int issue_credentials(struct draft *d, struct err *err)
{
    CLEANUP_SECRET_BUF struct buf text;
    struct json *summary = d->plan->summary;
    char fingerprint[PKI_FINGERPRINT_TEXT];
    const char *endpoint = NULL;
    buf_init(&text, CONFIG_FILE_MOST);
    int rc = choose_endpoint(d, &endpoint, err);
    if (rc < 0 || (rc = obtain_ca(d, err)) < 0 ||
        (rc = pki_fingerprint(buf_str(&d->ca.cert_pem), fingerprint, err)) < 0)
        return rc;
    const char *server = endpoint ? arena_printf(d->arena, "https://%s", endpoint) : NULL;
    if (!server)
        return err_set(err, E_NOMEM, "out of memory");
    if ((rc = pki_admin_kubeconfig(&d->ca, cluster_name(d), server, d->in->now_s, &text, err)) < 0)
        return rc;
    d->plan->files[PAGE_KUBECONFIG] = arena_str(d->arena, buf_str(&text));
    json_set_cstr(d->arena, summary, "server", server);
    json_set_cstr(d->arena, summary, "caFingerprint", fingerprint);
    if (!d->given->web_console)
        return 0;
    buf_clear(&text);
    buf_printf(&text, "%s/ui/#code=", server);
    if (signed_code_make(d->ca.key, d->in->client_now_s, &text) < 0)
        return err_set(err, E_NOMEM, "the login link: out of memory");
    json_set_str(d->arena, summary, "console", buf_str(&text));
    return 0;
}

static int complete(struct draft *d, struct err *err)
{
    CLEANUP_SECRET_BUF struct buf text;
    struct page_plan *p = d->plan;
    buf_init(&text, CONFIG_FILE_MOST);
    int rc = read_config(d, err);
    if (rc < 0 || (rc = check_purpose(d, err)) < 0 || (rc = check_nics(d, err)) < 0 ||
        (p->purpose == PAGE_RESTORE && (rc = read_backup(d, err)) < 0) ||
        (d->in->replaces.n && (rc = replace_node(d, err)) < 0) ||
        (p->purpose != PAGE_JOIN && (rc = issue_credentials(d, err)) < 0))
        return rc;
    protect_secrets(d);
    if (p->purpose == PAGE_RESTORE && d->given->name[0])
        json_set_cstr(d->arena, p->summary, "name", d->given->name);
    if (json_path_bool(p->config, "storage.encrypt", false))
        json_set_bool(d->arena, p->summary, "encryptsVolumes", true);
    for (enum page_file f = 0; f < PAGE_FILE__COUNT; f++)
        if (p->files[f].n)
            json_append(d->arena, json_array_at(d->arena, p->summary, "files"),
                        json_new_cstr(d->arena, page_file_names[f]));
    return d->arena->failed ? err_set(err, E_NOMEM, "out of memory")
                            : write_config(p->config, &text, d->given, err);
}

int page_plan_make(struct page_plan *p, const struct page_plan_input *in, struct err *err)
{
    struct draft d = {.plan = p, .arena = &p->arena, .in = in, .given = mem_alloc(sizeof *d.given)};
    page_plan_done(p);
    arena_init(&p->arena, ARENA_BYTES);
    p->purpose = in->purpose;
    p->summary = json_new(&p->arena, JSON_OBJECT);
    const int rc = d.given ? complete(&d, err) : err_set(err, E_NOMEM, "out of memory");
    pki_ca_done(&d.ca);
    mem_free_secret(d.given, sizeof *d.given);
    if (rc < 0)
        page_plan_done(p);
    return rc;
}

void page_plan_done(struct page_plan *p)
{
    arena_done(&p->arena);
    *p = (struct page_plan){0};
}

bool page_plan_drops_backup_passphrase(const struct page_plan *p)
{
    return p->files[PAGE_BACKUP_PASSPHRASE].n && !p->downloaded[PAGE_BACKUP_PASSPHRASE];
}

/* ---- the disk ---- */

static int check_ready(const struct page_plan *p, struct err *err)
{
    if (!p->config)
        return err_set(err, E_CONFLICT, "send keelson.yaml to create, join or restore first");
    for (enum page_file f = 0; f < PAGE_FILE__COUNT; f++)
        if (p->files[f].n && !p->downloaded[f] && f != PAGE_BACKUP_PASSPHRASE)
            return err_set(err, E_CONFLICT, "download %s first: the node will not give it out",
                           page_file_names[f]);
    return 0;
}

static int check_disk(const struct json *disk, struct str erase, struct err *err)
{
    const char *path = json_path_cstr(disk, "path"), *content = json_path_cstr(disk, "content");
    if (!disk)
        return err_set(err, E_INVALID, "disk must be the path of a disk in /setup/machine");
    if (!json_path_bool(disk, "usable", false))
        return err_set(err, E_INVALID, "%s is %s: choose another disk", path, content);
    if (erase.p && !str_is(erase, path))
        return err_set(err, E_INVALID, "erase must name the chosen disk, %s", path);
    if (!erase.p && json_path_bool(disk, "hasData", true))
        return err_set(err, E_CONFLICT, "%s holds %s. To erase it, add erase=%s", path, content,
                       path);
    return 0;
}

static struct json *selector_of(struct arena *a, const struct json *disk)
{
    struct json *selector = json_new(a, JSON_OBJECT);
    const long long size = json_path_i64(disk, "sizeBytes", 0);
    json_set_cstr(a, selector, "path", json_path_cstr(disk, "path"));
    json_set_str(a, selector, "size", str_of(arena_printf(a, ">= %lld, <= %lld", size, size)));
    for (const char *const *key = CONFIG_CHOICES("model", "serial"); *key; key++)
        if (json_path_str(disk, *key).n)
            json_set_str(a, selector, *key, json_path_str(disk, *key));
    return selector;
}

/* The installer skips a disk that it has written from the same text (machine/install/target.h), but
 * here the user has asked to write it again, perhaps with another backup. */
static void put_unique_comment(struct buf *out)
{
    char id[2 * PASSPHRASE_GROUP_BYTES];
    passphrase_generate(id, 2);
    buf_printf(out, "# From the setup page, installation %s\n", id);
}

/* Control plane nodes that join get it from this object, and workers never do. The owner's own
 * NodeConfigurations take precedence. */
static void share_backup_passphrase(struct arena *a, struct json *config)
{
    static const char name[] = "backup-passphrase";
    CLEANUP_SECRET_BUF struct buf text;
    const struct json *passphrase = json_path(config, "backup.passphrase");
    buf_init(&text, CONFIG_FILE_MOST);
    if (json_absent(passphrase))
        return;
    struct json *object = json_new(a, JSON_OBJECT), *manifest = json_new(a, JSON_OBJECT);
    json_set_cstr(a, object, "apiVersion", "machine.keelson.dev/v1alpha1");
    json_set_cstr(a, object, "kind", "NodeConfiguration");
    json_set_path(a, object, "metadata.name", json_new_cstr(a, name));
    json_set_i64(a, json_object_at(a, object, "spec"), "priority", -1);
    json_set_path(a, object, "spec.config.backup.passphrase", json_clone(a, passphrase));
    json_write(&text, object);
    a->failed |= text.failed;
    json_set_cstr(a, manifest, "name", name);
    json_set_str(a, manifest, "content", buf_str(&text));
    json_append(a, json_array_at(a, config, "manifests"), manifest);
}

int page_plan_install(const struct page_plan *p, const struct json *disks, struct str query,
                      struct buf *out_config, struct buf *out_install, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct url_query q;
    arena_init(&a, ARENA_BYTES);
    int rc = check_ready(p, err);
    if (rc < 0 || (rc = url_query_parse(&a, query, &q, err)) < 0)
        return rc;
    const struct str path = url_query_get(&q, "disk"), erase = url_query_get(&q, "erase");
    if (q.dropped || q.count != (size_t)(path.p != NULL) + (erase.p != NULL))
        return err_set(err, E_BAD_REQUEST, "the only options are disk and erase");
    const struct json *disk = json_first(disks);
    while (disk && !str_eq(json_path_str(disk, "path"), path))
        disk = disk->next;
    if ((rc = check_disk(disk, erase, err)) < 0)
        return rc;
    struct json *config = json_clone(&a, p->config);
    if (page_plan_drops_backup_passphrase(p))
        json_remove(json_get(config, "backup"), "passphrase");
    if (p->purpose == PAGE_CREATE)
        share_backup_passphrase(&a, config);
    struct json *install = json_object_at(&a, config, "install");
    json_set(&a, install, "disk", selector_of(&a, disk));
    json_set_bool(&a, install, "wipe", erase.p != NULL);
    json_write(out_install, install);
    put_unique_comment(out_config);
    struct config *scratch = mem_alloc(sizeof *scratch);
    rc = !scratch || a.failed || out_install->failed
             ? err_set(err, E_NOMEM, "out of memory")
             : write_config(config, out_config, scratch, err);
    mem_free_secret(scratch, sizeof *scratch);
    return rc;
}
