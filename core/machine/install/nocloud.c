/* See nocloud.h. */
#include "machine/install/nocloud.h"

#include <stdarg.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/yaml/yaml.h"
#include "machine/config/config_check.h"
#include "machine/install/nocloud_int.h"

enum { ARENA_BYTES = 32 << 20, NAMES_BYTES = 200, NOTE_BYTES = 400, LINES_MAX = 1000 };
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
    for (size_t i = 0; i < text.n && i < NOTE_BYTES; i++)
        buf_putc(out, text.p[i] >= ' ' && text.p[i] <= '~' ? text.p[i] : '?');
}

void nocloud_note(struct buf *notes, const char *format, ...)
{
    char line[NOTE_BYTES];
    va_list arguments;
    va_start(arguments, format);
    str_shorten_vformat(line, sizeof line, format, arguments);
    va_end(arguments);
    put_printable(notes, str_of(line));
    buf_putc(notes, '\n');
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

static void note_duplicate(void *notes, const char *path)
{
    nocloud_note(notes, "network-config: ignored: all but the last %s", path);
}

/* An empty or missing file is an empty mapping. */
static int parse(struct conversion *c, enum nocloud_file file, struct json **ret_root,
                 struct err *err)
{
    const struct json_options options = {.duplicate = note_duplicate, .ctx = c->notes};
    struct json *root = NULL;
    const struct str text = c->files[file];
    int rc = 0;
    if (text.n && file == NOCLOUD_USER_DATA)
        rc = config_parse_yaml(&c->arena, text, &root, NULL, err);
    else if (text.n && file == NOCLOUD_NETWORK_CONFIG)
        rc = yaml_parse(&c->arena, text, &options, &root, NULL, err);
    else if (text.n)
        rc = yaml_parse_untyped(&c->arena, text, NULL, &root, err);
    if (rc == 0 && json_absent(root) && !(root = json_new(&c->arena, JSON_OBJECT)))
        rc = err_set(err, E_NOMEM, "out of memory");
    if (rc == 0 && !json_is(root, JSON_OBJECT))
        rc = err_set(err, E_INVALID, "expected a mapping");
    if (rc < 0)
        return err_wrap(err, rc, "%s", nocloud_file_name(file));
    *ret_root = root;
    return 0;
}

/* Hypervisors paste their users' text into these files, which can make them invalid YAML. Returns
 * the keys that begin a line, each with the last value on such a line; NULL if there are too many.
 */
static struct json *parse_lines(struct conversion *c, struct str text)
{
    struct json *root = json_new(&c->arena, JSON_OBJECT), *one;
    unsigned count = 0;
    for (struct str line; str_split(&text, '\n', &line);) {
        const ptrdiff_t colon = str_find_byte(line, ':');
        if (colon < 1 || strchr(" \t", line.p[0]))
            continue;
        if (++count > LINES_MAX)
            return NULL;
        if ((yaml_parse_untyped(&c->arena, line, NULL, &one, NULL) == 0 ||
             yaml_parse_untyped(&c->arena, str_make(line.p, (size_t)colon + 1), NULL, &one, NULL) ==
                 0) &&
            json_is(one, JSON_OBJECT) && (one = json_first(one)))
            json_set_key(&c->arena, root, one->key, json_clone(&c->arena, one));
    }
    return root;
}

/* Takes the member out of `from`. Its first label becomes the node's name, unless it has one. */
static void take_name(struct conversion *c, const char *file, struct json *from, const char *key)
{
    struct str rest = json_str(json_get(from, key)), label;
    if (json_absent(json_get(from, key)) || !str_split(&rest, '.', &label))
        return;
    json_remove(from, key);
    const struct str name = config_lower_case(&c->arena, label);
    const struct json *present = json_get(c->root, "name");
    if (!config_name_ok(name)) {
        nocloud_note(c->notes, "%s: ignored: %s, which is not a valid node name", file, key);
    } else if (json_absent(present)) {
        json_set_str(&c->arena, c->root, "name", name);
        c->verbatim = false;
    } else if (!str_eq(json_str(present), name)) {
        nocloud_note(c->notes, "%s: ignored: %s, since the node is named %s", file, key,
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

/* NULL if it may be a keelson.yaml, also an invalid one. */
static struct json *parse_cloud_config(struct conversion *c, struct str text)
{
    struct json *root;
    if (!str_starts(str_trim(text), STR("#cloud-config")))
        return NULL;
    if (yaml_parse_untyped(&c->arena, text, NULL, &root, NULL) < 0 &&
        !json_get(root = parse_lines(c, text), "hostname"))
        return NULL;
    return json_is(root, JSON_OBJECT) && !has_own_key(root) ? root : NULL;
}

static int take_user_data(struct conversion *c)
{
    const struct str text = c->files[NOCLOUD_USER_DATA];
    if (is_other_format(text))
        return err_set(c->err, E_UNSUPPORTED,
                       "user-data: scripts, templates, includes, gzip and MIME are not supported: "
                       "it must be a plain keelson.yaml");
    struct json *root = parse_cloud_config(c, text);
    if (!root) {
        const int rc = parse(c, NOCLOUD_USER_DATA, &c->root, c->err);
        c->verbatim = json_count(c->root) > 0;
        return c->verbatim ? config_parse("user-data", text, c->scratch, c->err) : rc;
    }
    c->root = json_new(&c->arena, JSON_OBJECT);
    take_name(c, "user-data", root, "hostname");
    take_name(c, "user-data", root, "fqdn");
    nocloud_note_ignored(c->notes, "user-data is a cloud-config, not a keelson.yaml", root);
    return 0;
}

static void take_meta_data(struct conversion *c)
{
    struct err why = {0};
    struct json *root = NULL;
    if (parse(c, NOCLOUD_META_DATA, &root, &why) < 0) {
        nocloud_note(c->notes, "%s; it is read line by line", why.text);
        root = parse_lines(c, c->files[NOCLOUD_META_DATA]);
    }
    json_remove(root, "instance-id");
    take_name(c, "meta-data", root, "local-hostname");
    take_name(c, "meta-data", root, "hostname");
    nocloud_note_ignored(c->notes, "meta-data", root);
}

static int take_network_config(struct conversion *c)
{
    struct err why = {0};
    struct json *root = NULL, *mapped = json_new(&c->arena, JSON_OBJECT);
    const uint32_t own_keys = json_count(json_get(c->root, "network"));
    int rc = parse(c, NOCLOUD_NETWORK_CONFIG, &root, &why);
    if (rc == 0 &&
        ((rc = nocloud_network(&c->arena, root, mapped, c->notes, &why)) < 0 ||
         (rc = nocloud_merge(&c->arena, mapped, c->root, c->scratch, c->notes, &why)) < 0))
        rc = err_wrap(&why, rc, "network-config");
    if (rc < 0 && !nocloud_has_interfaces(c->root))
        return err_set(c->err, -rc, "%s", why.text);
    if (rc < 0)
        nocloud_note(c->notes, "%s; the file is ignored", why.text);
    c->verbatim &= own_keys == json_count(json_get(c->root, "network"));
    return 0;
}

/* Incus writes this where its user has set none. */
static bool is_empty_vendor_data(struct str text)
{
    return !str_trim(text).n || str_is(str_trim(text), "#cloud-config\n{}");
}

static int convert(struct conversion *c, struct buf *config)
{
    if (!c->files[NOCLOUD_USER_DATA].p && !c->files[NOCLOUD_META_DATA].p)
        return err_set(c->err, E_INVALID,
                       "user-data and meta-data are missing. An ISO image needs Rock Ridge or "
                       "Joliet names (-R or -J)");
    int rc = take_user_data(c);
    if (rc < 0)
        return rc;
    take_meta_data(c);
    if ((rc = take_network_config(c)) < 0)
        return rc;
    if (!c->files[NOCLOUD_USER_DATA].p)
        buf_puts(c->notes, "user-data is missing\n");
    if (!is_empty_vendor_data(c->files[NOCLOUD_VENDOR_DATA]))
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
