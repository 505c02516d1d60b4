/* The device allocation checkpoint, in memory and on disk. The format is in plugins_int.h. */
#include "lib/base/log.h"
#include "lib/port/file.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/plugins_int.h"

enum { FILE_BYTES = 8 * 1024 * 1024, MEMORY_BYTES = 16 * FILE_BYTES };

static const char file[] = "devices.json";

/* In an arena of its own, which gives back the memory of what was removed. */
static int replace(struct plugins *pl, struct str text, struct err *err)
{
    struct arena fresh;
    struct json *tree;
    arena_init(&fresh, MEMORY_BYTES);
    int rc = json_parse(&fresh, text, &json_options_trusted, &tree, err);
    if (rc == 0 && !json_is(tree, JSON_OBJECT))
        rc = err_set(err, E_CORRUPT, "no object");
    arena_done(rc < 0 ? &fresh : &pl->memory);
    if (rc == 0) {
        pl->memory = fresh;
        pl->checkpoint = tree;
    }
    return rc;
}

void checkpoint_load(struct plugins *pl)
{
    struct err err = {0};
    size_t n;
    if (replace(pl, STR("{}"), NULL) < 0 || !pl->node->runtime->ops->plugin_open)
        return;
    CLEANUP_FREE char *text = mem_alloc(FILE_BYTES + 1);
    int rc = text ? file_read(pl->node->o.data_fd, file, text, FILE_BYTES + 1, &n, &err) : -E_NOMEM;
    if (rc == 0)
        rc = replace(pl, str_make(text, n), &err);
    if (rc == -E_NOMEM)
        pl->checkpoint = NULL;
    else if (rc < 0 && rc != -E_NOT_FOUND)
        log_err(
            "%s: %s; delete the pods of this node that have devices, which may be allocated twice",
            file, err.text);
}

struct json *checkpoint_of(const struct plugins *pl, const char *part, const char *uid)
{
    return json_get(json_get(pl->checkpoint, part), uid);
}

bool checkpoint_has(const struct plugins *pl, const char *uid)
{
    return checkpoint_of(pl, "devices", uid) || checkpoint_of(pl, "claims", uid);
}

struct json *checkpoint_add(struct plugins *pl, const char *part, const char *uid)
{
    struct arena *a = &pl->memory;
    return json_append(a, json_array_at(a, json_object_at(a, pl->checkpoint, part), uid),
                       json_new(a, JSON_OBJECT));
}

void checkpoint_save(struct plugins *pl)
{
    struct buf text CLEANUP_BUF = {0};
    struct err err = {0};
    buf_init(&text, FILE_BYTES);
    json_write(&text, pl->checkpoint);
    int rc = text.failed ? err_set(&err, E_TOO_LARGE, "more than %d bytes", FILE_BYTES)
                         : replace(pl, buf_str(&text), &err);
    if (rc == 0)
        rc = file_write_atomic(pl->node->o.data_fd, file, buf_str(&text), 0600, &err);
    if (rc < 0 && !pl->unsaved)
        log_err("new pods with devices wait until %s can be written: %s", file, err.text);
    pl->unsaved = rc < 0;
}
