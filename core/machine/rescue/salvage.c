/* See salvage.h. */
#include "machine/rescue/salvage.h"

#include "machine/config/config.h"

enum { ARENA_MAX_BYTES = 128 * CONFIG_FILE_MOST, MEMBERS_MAX = 32, PASSPHRASE_MIN_BYTES = 12 };

struct salvage {
    struct arena arena;
    struct config scratch;
    struct json *kept;
};

static size_t indentation(struct str line)
{
    size_t n = 0;
    while (n < line.n && (line.p[n] == ' ' || line.p[n] == '\t'))
        n++;
    return n;
}

static bool has_key(struct str line)
{
    struct str text = str_trim(line);
    return text.n && text.p[0] != '#' && text.p[0] != '-';
}

/* Takes a key's line off *rest, with the following lines up to the next key that is not indented
 * further. */
static bool next_entry(struct str *rest, struct str *ret_line, struct str *ret_entry)
{
    struct str line;
    do
        if (!rest->p || !str_split(rest, '\n', ret_line))
            return false;
    while (!has_key(*ret_line));
    const char *end = ret_line->p + ret_line->n;
    for (struct str ahead = *rest; ahead.p && str_split(&ahead, '\n', &line); *rest = ahead) {
        if (has_key(line) && indentation(line) <= indentation(*ret_line))
            break;
        end = line.p + line.n;
    }
    *ret_entry = str_make(ret_line->p, (size_t)(end - ret_line->p));
    return true;
}

/* NULL unless the text is a YAML mapping. */
static struct json *parse_mapping(struct arena *a, struct str text)
{
    struct json *root;
    bool parsed = config_parse_yaml(a, text, &root, NULL, NULL) == 0;
    return parsed && json_is(root, JSON_OBJECT) ? root : NULL;
}

/* The members of a broken mapping that can be parsed alone. */
static struct json *parse_members(struct arena *a, struct str rest)
{
    struct json *object = json_new(a, JSON_OBJECT);
    struct str line, entry;
    for (int n = 0; n < MEMBERS_MAX && next_entry(&rest, &line, &entry); n++) {
        struct json *one = parse_mapping(a, entry);
        struct json *member = json_first(one ? one : parse_mapping(a, str_trim(line)));
        if (member)
            json_set_key(a, object, member->key, json_clone(a, member));
    }
    return object;
}

/* A top-level key's value in a file that is not YAML; NULL if it has none. */
static struct json *find_section(struct arena *a, struct str rest, const char *key)
{
    struct str line, entry, name = str_of(key);
    while (next_entry(&rest, &line, &entry)) {
        if (!str_starts(line, name) || line.n == name.n || line.p[name.n] != ':')
            continue;
        struct json *whole = parse_mapping(a, entry);
        return whole ? json_get(whole, key)
                     : parse_members(a, str_make(entry.p + line.n, entry.n - line.n));
    }
    return NULL;
}

/* Adds a copy of the value to `object`, a part of s->kept, if s->kept stays valid. */
static bool keep(struct salvage *s, struct json *object, struct str key, const struct json *value)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, CONFIG_FILE_MOST - 1);
    if (json_absent(value))
        return false;
    json_set_key(&s->arena, object, key, json_clone(&s->arena, value));
    json_write(&text, s->kept);
    struct err ignored = {0};
    if (!text.failed && config_parse("", buf_str(&text), &s->scratch, &ignored) == 0)
        return true;
    json_remove_key(object, key);
    return false;
}

/* Twice, because a member may be valid only together with a later one. */
static void keep_network(struct salvage *s, const struct json *network)
{
    if (!json_is(network, JSON_OBJECT) || keep(s, s->kept, STR("network"), network))
        return;
    struct json *kept = json_object_at(&s->arena, s->kept, "network");
    for (int pass = 0; pass < 2; pass++) {
        const struct json *member = json_first(network);
        for (int n = 0; member && n < MEMBERS_MAX; member = member->next, n++)
            if (!json_get_str(kept, member->key))
                keep(s, kept, member->key, member);
    }
}

static void keep_join(struct salvage *s, const struct json *join)
{
    if (!json_is(join, JSON_OBJECT))
        return;
    struct json *kept = json_object_at(&s->arena, s->kept, "join");
    keep(s, kept, STR("role"), json_get(join, "role"));
    keep(s, kept, STR("ca_hash"), json_get(join, "ca_hash"));
}

static const struct json *section(struct salvage *s, const struct json *root, struct str text,
                                  const char *key)
{
    return root ? json_get(root, key) : find_section(&s->arena, text, key);
}

int salvage_configuration(struct str text, struct buf *out)
{
    CLEANUP_FREE struct salvage *s = mem_alloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    arena_init(&s->arena, ARENA_MAX_BYTES);
    s->kept = json_new(&s->arena, JSON_OBJECT);
    const struct json *root = parse_mapping(&s->arena, text);
    keep(s, s->kept, STR("name"), section(s, root, text, "name"));
    keep(s, s->kept, STR("ca"), section(s, root, text, "ca"));
    /* With `ca`, the node has the CA itself, and `join` might contradict it. */
    if (!json_get(s->kept, "ca"))
        keep_join(s, section(s, root, text, "join"));
    keep_network(s, section(s, root, text, "network"));
    keep(s, s->kept, STR("firewall"), section(s, root, text, "firewall"));
    json_write(out, s->kept);
    int rc = s->arena.failed || out->failed ? -E_NOMEM : 0;
    arena_done(&s->arena);
    return rc;
}

static struct str after(struct str s, size_t n)
{
    return str_make(s.p + n, s.n - n);
}

static struct str before(struct str s, struct str end)
{
    const ptrdiff_t at = str_find(s, end);
    return at < 0 ? s : str_make(s.p, (size_t)at);
}

/* What follows "KEY:" in a line, with or without quotes around the key. */
static bool find_value(struct str line, struct str key, struct str *ret_value)
{
    const bool in_flow = str_find_byte(line, '{') >= 0;
    if (str_starts(str_trim(line), STR("#")))
        return false;
    for (ptrdiff_t at; (at = str_find(line, key)) >= 0;) {
        const bool is_suffix = at > 0 && line.p[at - 1] == '_';
        line = after(line, (size_t)at + key.n);
        struct str rest = str_trim(after(line, line.n && strchr("\"'", line.p[0])));
        if (is_suffix || !str_starts(rest, STR(":")))
            continue;
        rest = str_trim(after(rest, 1));
        if (rest.n && (rest.p[0] == '"' || rest.p[0] == '\''))
            rest = before(after(rest, 1), str_make(rest.p, 1));
        else if (in_flow)
            rest = before(before(rest, STR(",")), STR("}"));
        else
            rest = before(rest, STR(" #"));
        *ret_value = str_trim(rest);
        return true;
    }
    return false;
}

static bool find_in_texts(const struct str *texts, size_t count, struct str key,
                          struct str *ret_value)
{
    for (size_t i = 0; i < count; i++)
        for (struct str rest = texts[i], line; rest.n && str_split(&rest, '\n', &line);)
            if (find_value(line, key, ret_value))
                return true;
    return false;
}

int salvage_passphrase(const struct str *texts, size_t count, struct str *ret_passphrase)
{
    struct str value = STR("");
    if ((find_in_texts(texts, count, STR("recovery_passphrase"), &value) ||
         find_in_texts(texts, count, STR("passphrase"), &value)) &&
        (!value.n || (value.n < PASSPHRASE_MIN_BYTES && strchr("|>", value.p[0])) ||
         value.n >= CONFIG_PASSPHRASE || str_find_byte(value, 0) >= 0))
        return -E_INVALID;
    *ret_passphrase = value;
    return 0;
}
