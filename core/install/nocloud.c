/* See nocloud.h. */
#include "install/nocloud.h"

#include <ctype.h>

#include "codec/yaml/yaml.h"
#include "config/config_keys.h"

enum { ARENA_BYTES = 32 << 20, NAMES_BYTES = 200 };
enum { ISO_DESCRIPTOR_AT = 32768, ISO_LABEL_AT = ISO_DESCRIPTOR_AT + 40, ISO_LABEL_BYTES = 32 };
enum { FAT16_LABEL_AT = 43, FAT32_LABEL_AT = 71, FAT_LABEL_BYTES = 11, FAT_SIGNATURE_AT = 510 };

struct conversion {
    struct arena arena;
    const struct str *files;
    struct config *scratch;
    struct json *root; /* of keelson.yaml */
    bool verbatim;     /* it is user-data as it stands */
    struct buf *notes;
    struct err *err;
};

const char *nocloud_file_name(enum nocloud_file file)
{
    static const char *const names[NOCLOUD_FILE__COUNT] = {
        [NOCLOUD_USER_DATA] = "user-data",
        [NOCLOUD_META_DATA] = "meta-data",
        [NOCLOUD_NETWORK_CONFIG] = "network-config",
        [NOCLOUD_VENDOR_DATA] = "vendor-data",
    };
    return names[file];
}

static bool has_label(struct str head, size_t at, size_t n)
{
    return str_eq_nocase(str_trim(str_make(head.p + at, strnlen(head.p + at, n))), STR("cidata"));
}

const char *nocloud_volume_type(struct str head)
{
    if (head.n >= ISO_LABEL_AT + ISO_LABEL_BYTES &&
        memcmp(head.p + ISO_DESCRIPTOR_AT, "\1CD001", 6) == 0 &&
        has_label(head, ISO_LABEL_AT, ISO_LABEL_BYTES))
        return "iso9660";
    if (head.n >= FAT_SIGNATURE_AT + 2 && memcmp(head.p + FAT_SIGNATURE_AT, "\x55\xaa", 2) == 0 &&
        (has_label(head, FAT16_LABEL_AT, FAT_LABEL_BYTES) ||
         has_label(head, FAT32_LABEL_AT, FAT_LABEL_BYTES)))
        return "vfat";
    return NULL;
}

static void put_printable(struct buf *out, struct str text)
{
    for (size_t i = 0; i < text.n && i < NAMES_BYTES; i++)
        buf_putc(out, text.p[i] >= ' ' && text.p[i] <= '~' ? text.p[i] : '?');
}

void nocloud_note_ignored(struct buf *notes, const char *where, const struct json *object)
{
    size_t start = buf_len(notes);
    if (!json_is(object, JSON_OBJECT) || !json_count(object))
        return;
    put_printable(notes, str_of(where));
    buf_puts(notes, ": ignored:");
    for (const struct json *m = json_first(object); m; m = m->next) {
        bool full = buf_len(notes) - start > NAMES_BYTES;
        buf_putc(notes, ' ');
        put_printable(notes, full ? STR("...") : m->key);
        if (full)
            break;
    }
    buf_putc(notes, '\n');
}

/* An empty or missing file is an empty mapping. */
static int parse(struct conversion *c, enum nocloud_file file, struct json **ret_root)
{
    struct json *root = NULL;
    const struct str text = c->files[file];
    int rc = 0;
    if (text.n)
        rc = file == NOCLOUD_USER_DATA ? config_parse_yaml(&c->arena, text, &root, NULL, c->err)
                                       : yaml_parse(&c->arena, text, NULL, &root, NULL, c->err);
    if (rc == 0 && json_absent(root) && !(root = json_new(&c->arena, JSON_OBJECT)))
        rc = err_set(c->err, E_NOMEM, "out of memory");
    if (rc == 0 && !json_is(root, JSON_OBJECT))
        rc = err_set(c->err, E_INVALID, "expected a mapping");
    if (rc < 0)
        return err_wrap(c->err, rc, "%s", nocloud_file_name(file));
    *ret_root = root;
    return 0;
}

/* Takes the member out of `from`. Its first label becomes the node's name, unless it has one. */
static void take_name(struct conversion *c, const char *file, struct json *from, const char *key)
{
    char name[START_NAME];
    struct str rest = json_str(json_get(from, key)), label;
    if (json_absent(json_get(from, key)) || !str_split(&rest, '.', &label))
        return;
    json_remove(from, key);
    bool fits = label.n < sizeof name;
    for (size_t i = 0; fits && i < label.n; i++)
        name[i] = (char)tolower((unsigned char)label.p[i]);
    const struct json *present = json_get(c->root, "name");
    if (!fits || !config_name_ok(str_make(name, label.n))) {
        buf_printf(c->notes, "%s: ignored: %s, which is not a valid node name\n", file, key);
    } else if (json_absent(present)) {
        json_set_str(&c->arena, c->root, "name", str_make(name, label.n));
        c->verbatim = false;
    } else if (!str_eq(json_str(present), str_make(name, label.n))) {
        buf_printf(c->notes, "%s: ignored: %s, since the node is named %s\n", file, key,
                   json_cstr(present));
    }
}

static bool has_own_key(const struct json *root)
{
    for (const struct config_key *k = config_keys; k->path; k++)
        if (k->path[0] && json_get(root, k->path))
            return true;
    return false;
}

/* Any of these may wrap a `join`, without which the node would create a cluster of its own. */
static bool is_other_format(struct str text)
{
    static const char *const prefixes[] = {
        "#!",         "\x1f\x8b", "Content-Type:", "#include", "#cloud-boothook", "MIME-Version:",
        "## template"};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++)
        if (str_starts(text, str_of(prefixes[i])))
            return true;
    return false;
}

static int take_user_data(struct conversion *c)
{
    struct str text = c->files[NOCLOUD_USER_DATA];
    struct json *root;
    if (is_other_format(text))
        return err_set(c->err, E_UNSUPPORTED,
                       "user-data: scripts, templates, includes, gzip and MIME are not supported: "
                       "it must be a plain keelson.yaml");
    int rc = parse(c, NOCLOUD_USER_DATA, &root);
    if (rc < 0)
        return rc;
    if (!str_starts(text, STR("#cloud-config")) || has_own_key(root)) {
        c->root = root;
        c->verbatim = json_count(root) > 0;
        return c->verbatim ? config_parse("user-data", text, c->scratch, c->err) : 0;
    }
    c->root = json_new(&c->arena, JSON_OBJECT);
    take_name(c, "user-data", root, "hostname");
    take_name(c, "user-data", root, "fqdn");
    nocloud_note_ignored(c->notes, "user-data is a cloud-config, not a keelson.yaml", root);
    return 0;
}

static int take_meta_data(struct conversion *c)
{
    struct json *root;
    int rc = parse(c, NOCLOUD_META_DATA, &root);
    if (rc < 0)
        return rc;
    json_remove(root, "instance-id");
    take_name(c, "meta-data", root, "local-hostname");
    take_name(c, "meta-data", root, "hostname");
    nocloud_note_ignored(c->notes, "meta-data", root);
    return 0;
}

static bool is_interface_key(struct str key)
{
    return config_choice(CONFIG_CHOICES("interface", "interfaces", "addresses", "gateway",
                                        "gateway6", "mtu", "routes"),
                         key);
}

/* What user-data sets takes precedence. */
static void merge_network(struct conversion *c, const struct json *mapped)
{
    struct json *own = json_object_at(&c->arena, c->root, "network");
    struct json *ignored = json_new(&c->arena, JSON_OBJECT);
    bool has_interfaces = false;
    for (const struct json *m = json_first(own); m; m = m->next)
        has_interfaces |= is_interface_key(m->key);
    for (const struct json *m = json_first(mapped); m; m = m->next) {
        bool taken = json_get_str(own, m->key) || (has_interfaces && is_interface_key(m->key));
        json_set_key(&c->arena, taken ? ignored : own, m->key, json_clone(&c->arena, m));
        c->verbatim &= taken;
    }
    nocloud_note_ignored(c->notes, "network-config, where user-data has its own", ignored);
}

static int take_network_config(struct conversion *c)
{
    struct configuration_fault fault = {0};
    struct json *root, *mapped = json_new(&c->arena, JSON_OBJECT);
    int rc = parse(c, NOCLOUD_NETWORK_CONFIG, &root);
    if (rc < 0 || !json_count(root))
        return rc;
    if ((rc = nocloud_network(&c->arena, root, mapped, c->notes, c->err)) < 0)
        return err_wrap(c->err, rc, "network-config");
    if (!json_count(mapped))
        return 0;
    merge_network(c, mapped);
    struct json *copy = json_clone(&c->arena, c->root);
    if (copy && (rc = config_read_tree(&c->arena, copy, c->scratch, &fault)) < 0)
        return err_set(c->err, -rc, "network-config, as %s of keelson.yaml: %s", fault.field,
                       fault.problem.text);
    return 0;
}

static int convert(struct conversion *c, struct buf *config)
{
    if (!c->files[NOCLOUD_USER_DATA].p && !c->files[NOCLOUD_META_DATA].p)
        return err_set(c->err, E_INVALID,
                       "user-data and meta-data are missing. An ISO image needs Rock Ridge or "
                       "Joliet names (-R or -J)");
    int rc = take_user_data(c);
    if (rc < 0 || (rc = take_meta_data(c)) < 0 || (rc = take_network_config(c)) < 0)
        return rc;
    if (!c->files[NOCLOUD_USER_DATA].p)
        buf_puts(c->notes, "user-data is missing\n");
    if (str_trim(c->files[NOCLOUD_VENDOR_DATA]).n)
        buf_puts(c->notes, "vendor-data: ignored\n");
    if (c->arena.failed)
        return err_set(c->err, E_NOMEM, "out of memory");
    if (c->verbatim)
        buf_append_str(config, c->files[NOCLOUD_USER_DATA]);
    else
        yaml_write(config, c->root);
    if (config->failed)
        return err_set(c->err, E_TOO_LARGE, "user-data is too large");
    return config_parse("user-data with meta-data and network-config", buf_str(config), c->scratch,
                        c->err);
}

int nocloud_convert(const struct str files[NOCLOUD_FILE__COUNT], struct buf *config,
                    struct buf *notes, struct err *err)
{
    struct conversion c = {
        .files = files, .scratch = mem_alloc(sizeof *c.scratch), .notes = notes, .err = err};
    if (!c.scratch)
        return err_set(err, E_NOMEM, "out of memory");
    arena_init(&c.arena, ARENA_BYTES);
    int rc = convert(&c, config);
    arena_done(&c.arena);
    mem_free_secret(c.scratch, sizeof *c.scratch);
    return rc;
}
