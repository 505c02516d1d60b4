/* See config_disable.h. */
#include "machine/config/config_disable.h"

#include "lib/base/str_buffer.h"

const char *config_take_disable(struct config_value *v)
{
    v->config->network.dns_off = disable_has(v->json, PART_DNS);
    return NULL;
}

int config_disable_parse(struct arena *a, struct str text, struct json **ret_list, struct err *err)
{
    struct json *list = json_new(a, JSON_ARRAY);
    struct str part;
    while (str_split(&text, ',', &part)) {
        const char *name = config_choice(disable_names, str_trim(part));
        if (!name)
            return err_set(err, E_INVALID, "'%.*s': expected " DISABLE_EXPECTED,
                           (int)(part.n < START_NAME ? part.n : START_NAME), part.p);
        json_append(a, list, json_new_cstr(a, name));
    }
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    *ret_list = list;
    return 0;
}

int config_disable_replace(struct arena *a, const struct json *list, struct config *c,
                           struct err *err)
{
    CLEANUP_BUF struct buf text;
    struct json *settings;
    buf_init(&text, sizeof c->settings);
    if (!list)
        return 0;
    const int rc = json_parse(a, arena_str(a, str_of(c->settings)), NULL, &settings, err);
    if (rc < 0)
        return rc;
    json_set(a, settings, DISABLE_KEY, json_clone(a, list));
    json_write(&text, settings);
    if (a->failed || text.failed || !str_copy(c->settings, sizeof c->settings, buf_str(&text)))
        return err_set(err, E_TOO_LARGE, "with --disable, the settings exceed %zu KiB",
                       sizeof c->settings / 1024);
    config_take_disable(&(struct config_value){.json = list, .config = c});
    return 0;
}
