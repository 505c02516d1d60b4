/* See installed_config.h. */
#include "machine/install/installed_config.h"

#include "lib/codec/yaml/yaml.h"
#include "machine/config/config.h"

enum { ARENA_BYTES = 16 << 20 };

/* The key's line and the indented lines after it. */
static void remove_lines(struct str rest, uint32_t key_line, struct buf *out)
{
    bool within = false;
    struct str line;
    for (uint32_t number = 1; str_split(&rest, '\n', &line); number++) {
        within = number == key_line || (within && (!str_trim(line).n || line.p[0] == ' '));
        if (within)
            continue;
        buf_append_str(out, line);
        buf_puts(out, rest.p ? "\n" : "");
    }
}

int installed_config(struct str text, struct buf *out, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct yaml_marks marks;
    struct json *root, *result;
    arena_init(&a, ARENA_BYTES);
    int rc = config_parse_yaml(&a, text, &root, &marks, err);
    if (rc < 0)
        return err_wrap(err, rc, "keelson.yaml");
    const struct yaml_mark *key = yaml_mark_of(&marks, json_get(root, "install"));
    remove_lines(text, key ? key->line : 0, out);
    json_remove(root, "install");
    if (!json_count(root) || config_parse_yaml(&a, buf_str(out), &result, NULL, NULL) < 0 ||
        !json_equal(root, result)) {
        buf_clear(out);
        yaml_write(out, root);
    }
    return out->failed ? err_set(err, E_TOO_LARGE, "keelson.yaml is too large") : 0;
}
