/* See config_sources.h. The file in memory is a sequence of lib/base/field.h. */
#include "machine/config/config_sources.h"

#include "lib/base/field.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "machine/config/config_disable.h"

enum {
    FIELD_PATH = 1,
    FIELD_FILE,
    FIELD_FLAGS,
    FIELD_LAYERS,
    FIELD_PROBLEM,
    FIELD_PROBLEM_REASON,
    FIELD_STATE,
    FIELD_CHECKS_PODS,
    FIELD_NEEDS_CONFIRMATION
};

int config_sources_write(const struct config_sources *s, int *ret_fd, struct err *err)
{
    CLEANUP_BUF struct buf out;
    buf_init(&out, CONFIG_SOURCES_MAX_BYTES);
    field_put(&out, FIELD_PATH, s->path);
    field_put(&out, FIELD_FILE, s->file);
    field_put(&out, FIELD_FLAGS, s->flags);
    field_put(&out, FIELD_LAYERS, s->layers);
    field_put(&out, FIELD_PROBLEM, s->problem);
    field_put(&out, FIELD_PROBLEM_REASON, s->problem_reason);
    field_put_u64(&out, FIELD_STATE, s->state);
    field_put_u64(&out, FIELD_CHECKS_PODS, s->checks_pods);
    field_put_u64(&out, FIELD_NEEDS_CONFIRMATION, s->needs_confirmation);
    if (out.failed)
        return err_set(err, E_NOMEM, "out of memory");
    return file_memory("configuration", buf_str(&out), ret_fd, err);
}

int config_sources_of_host(const char *path, const struct config_flag *flags, int *ret_fd,
                           struct err *err)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf text;
    arena_init(&a, CONFIG_SOURCES_MAX_BYTES);
    buf_init(&text, CONFIG_SOURCES_MAX_BYTES);
    struct json *tree = json_new(&a, JSON_OBJECT);
    for (const struct config_flag *f = flags; f->key; f++) {
        if (!f->value)
            continue;
        struct json *value = json_new_cstr(&a, f->value);
        if (cstr_eq(f->key, DISABLE_KEY) &&
            config_disable_parse(&a, str_of(f->value), &value, err) < 0)
            return err_wrap(err, -E_INVALID, "--disable");
        json_set_path(&a, tree, f->key, value);
    }
    config_redact(tree);
    json_write(&text, tree);
    if (a.failed || text.failed)
        return err_set(err, E_NOMEM, "out of memory");
    const struct config_sources s = {.path = str_of(path), .flags = buf_str(&text)};
    return config_sources_write(&s, ret_fd, err);
}

static struct str get(struct str fields, uint8_t tag)
{
    struct str bytes;
    return field_get(fields, tag, &bytes) ? bytes : STR("");
}

int config_sources_read(struct arena *a, int fd, struct config_sources *ret_sources,
                        struct err *err)
{
    struct str fields;
    const int rc = fd_read_all(fd, CONFIG_SOURCES_MAX_BYTES, a, &fields, err);
    if (rc < 0)
        return err_wrap(err, rc, "the running configuration");
    if (!field_all_whole(fields))
        return err_set(err, E_IO, "cannot read the running configuration");
    *ret_sources = (struct config_sources){
        .path = get(fields, FIELD_PATH),
        .file = get(fields, FIELD_FILE),
        .flags = get(fields, FIELD_FLAGS),
        .layers = get(fields, FIELD_LAYERS),
        .problem = get(fields, FIELD_PROBLEM),
        .problem_reason = get(fields, FIELD_PROBLEM_REASON),
        .state = (enum config_state)field_get_u64(fields, FIELD_STATE, CONFIG_CONFIRMED),
        .checks_pods = field_get_u64(fields, FIELD_CHECKS_PODS, 0),
        .needs_confirmation = field_get_u64(fields, FIELD_NEEDS_CONFIRMATION, 0),
    };
    return 0;
}

static int add_layers(struct config_resolved *r, struct str text, struct err *err)
{
    /* The parser's message could quote a secret. */
    int rc = json_parse(r->merge.arena, text, NULL, &r->document, NULL);
    const struct json *layers = rc == 0 ? json_get(r->document, "layers") : NULL;
    if (rc == -E_NOMEM)
        return err_set(err, E_NOMEM, "out of memory");
    if (!json_is(layers, JSON_ARRAY))
        return err_set(err, E_INVALID, "the layers are malformed");
    return config_merge_layers(&r->merge, layers, r->config, err);
}

int config_sources_apply_flags(struct arena *a, const struct config_sources *s, struct config *c,
                               struct err *err)
{
    struct json *flags = NULL;
    const int rc = s->flags.n ? json_parse(a, s->flags, NULL, &flags, err) : 0;
    return rc < 0 ? rc : config_disable_replace(a, json_get(flags, DISABLE_KEY), c, err);
}

int config_sources_default(int fd, struct config *c, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct config_sources s;
    arena_init(&a, CONFIG_SOURCES_MAX_BYTES);
    config_default(c);
    const int rc = config_sources_read(&a, fd, &s, err);
    return rc < 0 ? rc : config_sources_apply_flags(&a, &s, c, err);
}

int config_sources_resolve(struct arena *a, const struct config_sources *s,
                           struct config_resolved *ret_resolved, struct err *err)
{
    struct config_resolved r = {.config = arena_alloc(a, sizeof *r.config)};
    struct json *file, *flags;
    if (!r.config)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = config_read_text(a, "keelson.yaml", s->file, r.config, &file, err);
    if (rc < 0)
        return rc;
    r.file = file;
    config_merge_init(&r.merge, a, file);
    if (s->layers.n && (rc = add_layers(&r, s->layers, err)) < 0)
        return rc;
    if (s->flags.n && (rc = json_parse(a, s->flags, NULL, &flags, err)) < 0)
        return rc;
    if (s->flags.n)
        config_merge_add(&r.merge, flags, "flag");
    if ((rc = config_sources_apply_flags(a, s, r.config, err)) < 0)
        return rc;
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    *ret_resolved = r;
    return 0;
}
