/* See node_settings.h. Each pass takes values out of the selection, and says why. */
#include "machine/install/page/node_settings.h"

#include "lib/base/str_buffer.h"
#include "machine/config/config_layers.h"
#include "machine/install/page/hardware_fit.h"

#define DATA_DISKS "storage.data_disks"
#define NIC        "network.interface"
#define IS_GIVEN   "your own settings replace it"
#define IS_SECRET  "it can hold secrets, which backups lack: enter it again"
#define OF_WORKER  "a worker is not trusted to set this for a control plane node"

enum { KEY_MAX_BYTES = 128 };

struct selection {
    struct arena *arena;
    const struct node_settings_input *in;
    const struct config_leaves *leaves;
    struct config *scratch;
    struct json *values, *dropped;
    bool of_file; /* false: of NodeConfigurations, which cannot be adapted */
    struct hardware_fit fit;
};

static bool is_redacted(const struct json *value)
{
    for (const struct json *part = json_first(value); part; part = part->next)
        if (is_redacted(part))
            return true;
    return str_is(json_str(value), CONFIG_REDACTED);
}

static struct json *describe(struct arena *a, const char *key, const struct json *value)
{
    struct json *entry = json_new(a, JSON_OBJECT);
    char short_key[KEY_MAX_BYTES];
    str_shorten(short_key, sizeof short_key, str_of(key ? key : ""));
    json_set_cstr(a, entry, "key", short_key);
    if (value && !str_is(json_str(value), CONFIG_REDACTED))
        json_set_str(a, entry, "value", config_value_text(a, value));
    return entry;
}

static void report(struct selection *s, const char *key, const struct json *value, const char *why)
{
    struct json *entry = json_append(s->arena, s->dropped, describe(s->arena, key, value));
    json_set_cstr(s->arena, entry, "reason", why ? why : "");
}

static void drop(struct selection *s, const char *key, const char *why)
{
    if (json_get(s->values, key))
        report(s, key, json_get(s->values, key), why);
    json_remove(s->values, key);
}

/* Whether `path` is `outer`, or a part of it. */
static bool is_within(const char *path, const char *outer)
{
    const size_t n = strlen(outer);
    return strncmp(path, outer, n) == 0 && (!n || !path[n] || path[n] == '.' || path[n] == '[');
}

static bool is_within_any(const char *path, const char *const *outers)
{
    for (; *outers; outers++)
        if (is_within(path, *outers))
            return true;
    return false;
}

static struct json *tree_of(const struct selection *s, const struct json *base)
{
    struct arena *a = s->arena;
    struct json *tree = json_absent(base) ? json_new(a, JSON_OBJECT) : json_clone(a, base);
    for (const struct json *v = json_first(s->values); v; v = v->next)
        json_set_path(a, tree, v->key.p, json_clone(a, v));
    return tree;
}

/* ---- reading ---- */

/* The setup page sets these itself, or they are objects of the backup by now. */
static bool is_obsolete(const char *key)
{
    return is_within_any(key, CONFIG_CHOICES("name", "ca", "join", "restore", "install",
                                             "boot_partition", "backup.passphrase",
                                             "encryption.recovery_passphrase", "manifests"));
}

static const struct config_leaf *find_leaf(const struct selection *s, const char *key)
{
    for (const struct config_leaf *l = s->leaves->at; l < s->leaves->at + s->leaves->count; l++)
        if (cstr_eq(l->key->path, key))
            return l;
    return NULL;
}

/* The reverse of config_value_text. */
static void read_setting(struct selection *s, const char *key, struct str text)
{
    const struct config_leaf *leaf = find_leaf(s, key);
    struct json *value = NULL;
    if (!leaf || leaf->key->type == CONFIG_TEXT ||
        json_parse(s->arena, text, NULL, &value, NULL) < 0)
        value = json_new_str(s->arena, text);
    if (leaf && !str_ends(text, STR("...")))
        json_set(s->arena, s->values, key, value);
    else if (s->of_file)
        report(s, key, value,
               leaf ? "the backup has only its beginning" : "this release has no such key");
}

/* file: its keys are left out; or NULL. */
static void read_effective(struct selection *s, const struct json *file)
{
    const struct json *effective = json_path(s->in->status, "configuration.effective");
    size_t left = CONFIG_LEAVES_MAX;
    for (const struct json *e = json_first(effective); e && left--; e = e->next) {
        const char *key = json_path_cstr(e, "key");
        if (str_starts(json_path_str(e, "source"),
                       s->of_file ? STR("file") : STR("NodeConfiguration/")) &&
            !is_obsolete(key) && !(find_leaf(s, key) && json_path(file, key)))
            read_setting(s, key, json_path_str(e, "value"));
    }
}

/* False: the node did not report it. */
static bool read_file(struct selection *s)
{
    struct json *file = NULL;
    if (json_parse(s->arena, json_path_str(s->in->status, "configuration.file"), NULL, &file,
                   NULL) < 0)
        file = NULL;
    for (const struct config_leaf *l = s->leaves->at; l < s->leaves->at + s->leaves->count; l++)
        if (!json_absent(json_path(file, l->key->path)) && !is_obsolete(l->key->path))
            json_set(s->arena, s->values, l->key->path,
                     json_clone(s->arena, json_path(file, l->key->path)));
    read_effective(s, file);
    return json_is(file, JSON_OBJECT);
}

/* ---- passes ---- */

static void drop_addressing(struct selection *s, const char *why)
{
    for (const struct config_leaf *l = s->leaves->at; l < s->leaves->at + s->leaves->count; l++)
        if (l->addressing)
            drop(s, l->key->path, why);
}

static void drop_given(struct selection *s)
{
    for (const struct config_leaf *l = s->leaves->at; l < s->leaves->at + s->leaves->count; l++) {
        if (json_absent(json_path(s->in->given, l->key->path)))
            continue;
        drop(s, l->key->path, IS_GIVEN);
        if (l->addressing)
            drop_addressing(s, IS_GIVEN);
    }
}

/* A worker writes its own status, and its replacement holds the cluster's keys. So nothing may be
 * listed here that grants access, adds trust, runs code or applies to the whole cluster. */
static bool is_safe_from_worker(const struct config_leaf *leaf)
{
    return leaf->addressing ||
           is_within_any(leaf->key->path,
                         CONFIG_CHOICES("network.node_ip", "network.dns", "kernel.offloads",
                                        DATA_DISKS, "pods.max_pods", "pods.system_reserved",
                                        "pods.hugepages", "pods.eviction", "pods.image_gc"));
}

static void drop_unsafe_from_worker(struct selection *s)
{
    for (const struct config_leaf *l = s->leaves->at; l < s->leaves->at + s->leaves->count; l++)
        if (!is_safe_from_worker(l))
            drop(s, l->key->path, OF_WORKER);
}

static void drop_secrets(struct selection *s)
{
    for (struct json *r = json_first(json_get(s->values, "registries")); r; r = r->next) {
        const bool had_name = json_remove(r, "username");
        if (json_remove(r, "password") || had_name)
            report(s,
                   arena_printf(s->arena, "registries: the login to %s", json_path_cstr(r, "host")),
                   NULL, "backups lack passwords: enter registries again");
    }
    drop(s, "store.etcd", "a restore uses the built-in store");
    for (const struct json *v = json_first(s->values), *next; v; v = next) {
        next = v->next;
        if (is_redacted(v) && s->of_file)
            drop(s, v->key.p, IS_SECRET);
        else if (is_redacted(v))
            json_remove(s->values, v->key.p);
    }
}

/* Takes out what the parser refuses. If it blames no single value, all go. */
static void drop_invalid(struct selection *s, const struct json *base)
{
    while (json_count(s->values) && !s->arena->failed) {
        struct configuration_fault fault = {0};
        const uint32_t before = json_count(s->values);
        if (config_read_tree(s->arena, tree_of(s, base), s->scratch, &fault) == 0) {
            if (!s->scratch->tolerated.problem.code)
                return;
            fault = s->scratch->tolerated;
        }
        for (const struct json *v = json_first(s->values), *next; v; v = next) {
            next = v->next;
            if (is_within(fault.field, v->key.p) || is_within(v->key.p, fault.field))
                drop(s, v->key.p, fault.problem.text);
        }
        if (json_count(s->values) == before)
            while (json_count(s->values))
                drop(s, json_first(s->values)->key.p, fault.problem.text);
    }
}

static const struct json *only_nic_with_link(const struct json *machine)
{
    const struct json *found = NULL;
    size_t count = 0;
    for (const struct json *nic = json_first(json_get(machine, "interfaces")); nic; nic = nic->next)
        if (json_path_bool(nic, "carrier", false) && count++ == 0)
            found = nic;
    return count == 1 ? found : NULL;
}

/* Kubeconfigs and workers know the old address, so it is worth moving to another NIC. */
static void move_to_other_nic(struct selection *s, const struct json *nic)
{
    const struct str mac = json_path_str(nic, "mac");
    drop(s, NIC,
         arena_printf(s->arena, "this machine has no such NIC, and uses %s instead",
                      json_path_cstr(nic, "name")));
    json_set_str(s->arena, s->values, NIC, mac.n ? mac : json_path_str(nic, "name"));
}

static void fit_network(struct selection *s)
{
    const struct json *network = json_get(tree_of(s, NULL), "network");
    const struct json *nic = only_nic_with_link(s->in->machine);
    struct err why = {0};
    if (!json_path_bool(s->in->status, "appliance", false)) {
        drop_addressing(s, "it had no effect on a Linux host");
    } else if (hardware_fit_subnet(&s->fit, network, &why) < 0) {
        drop_addressing(s, why.text);
        drop(s, "network.dns", why.text);
        drop(s, "network.ntp", why.text);
    } else if (hardware_fit_nics(s->in->machine, network, &why) < 0) {
        if (s->of_file && nic && json_get(s->values, NIC))
            move_to_other_nic(s, nic);
        else
            drop_addressing(s, why.text);
    }
    hardware_fit_use_network(&s->fit, json_get(tree_of(s, NULL), "network"));
}

static void report_data_disk(struct selection *s, const struct json *entry, const char *why)
{
    report(s, arena_printf(s->arena, DATA_DISKS ".%s", entry->key.p), entry, why);
}

static void fit_data_disks(struct selection *s)
{
    struct json *disks = json_get(s->values, DATA_DISKS);
    for (struct json *entry = json_first(disks), *next; entry; entry = next) {
        struct err why = {0};
        next = entry->next;
        if (hardware_fit_data_disk(&s->fit, entry, &why) == 0) {
            json_remove(entry, "wipe");
            continue;
        }
        report_data_disk(s, entry, why.text);
        json_remove_key(disks, entry->key);
    }
    if (!json_count(disks))
        json_remove(s->values, DATA_DISKS);
}

/* It is one of the machine's addresses from then on, which `endpoint` may name. */
static void fit_virtual_ip(struct selection *s)
{
    static const char key[] = "network.virtual_ip";
    const struct json *value = json_get(s->values, key);
    struct hardware_fit *f = &s->fit;
    struct net_addr addr;
    if (value && hardware_fit_leaf(f, key, value, NULL) == 0 &&
        f->address_count < HARDWARE_FIT_MAX_ADDRESSES &&
        net_addr_parse(json_str(value), false, &addr) == 0)
        f->addresses[f->address_count++] = (struct net_prefix){addr, addr.family == 4 ? 32 : 128};
}

static void fit_hardware(struct selection *s)
{
    hardware_fit_init(&s->fit, s->in->machine, s->in->status);
    hardware_fit_use_network(&s->fit, json_get(s->in->given, "network"));
    fit_network(s);
    fit_data_disks(s);
    fit_virtual_ip(s);
    for (const struct json *v = json_first(s->values), *next; v; v = next) {
        struct err why = {0};
        next = v->next;
        if (hardware_fit_leaf(&s->fit, v->key.p, v, &why) < 0)
            drop(s, v->key.p, why.text);
    }
}

/* Replaces each value with its normalized form, which the rules of hardware_fit.h expect. */
static void normalize(struct selection *s)
{
    struct configuration_fault fault = {0};
    struct json *tree = tree_of(s, NULL), *values = json_new(s->arena, JSON_OBJECT);
    if (config_read_tree(s->arena, tree, s->scratch, &fault) == 0)
        for (const struct json *v = json_first(s->values); v; v = v->next)
            if (!json_absent(json_path(tree, v->key.p)))
                json_set(s->arena, values, v->key.p,
                         json_clone(s->arena, json_path(tree, v->key.p)));
    s->values = values;
}

static void keep_what_fits(struct selection *s)
{
    drop_secrets(s);
    drop_invalid(s, NULL);
    normalize(s);
    if (!s->arena->failed)
        fit_hardware(s);
}

struct node_settings node_settings_choose(struct arena *a, const struct node_settings_input *in)
{
    struct config_leaves leaves;
    struct json *result = json_new(a, JSON_OBJECT), *kept = json_array_at(a, result, "settings");
    struct selection file = {.arena = a,
                             .in = in,
                             .leaves = &leaves,
                             .scratch = arena_alloc(a, sizeof(struct config)),
                             .values = json_new(a, JSON_OBJECT),
                             .dropped = json_array_at(a, result, "dropped"),
                             .of_file = true};
    struct selection layers = file;
    layers.values = json_new(a, JSON_OBJECT);
    layers.dropped = json_array_at(a, result, "misfits");
    layers.of_file = false;
    if (a->failed)
        return (struct node_settings){0};
    config_leaves_init(&leaves);
    json_set_bool(a, result, "complete", read_file(&file));
    drop_given(&file);
    if (!in->control_plane)
        drop_unsafe_from_worker(&file);
    keep_what_fits(&file);
    drop_invalid(&file, in->given);
    for (const struct json *v = json_first(file.values); v; v = v->next)
        json_append(a, kept, describe(a, v->key.p, v));
    read_effective(&layers, NULL);
    keep_what_fits(&layers);
    return (struct node_settings){file.values, result};
}
