/* `keelson volume list`. */
#include "cmd/cli/commands.h"
#include "cmd/cli/node.h"
#include "cmd/cli/session.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_backup.h"
#include "lib/base/map.h"
#include "lib/codec/quantity.h"

enum { VOLUMES, NODES, BACKUPS, LISTS };

struct listing {
    struct terminal_table table;
    const char *ns;            /* NULL: all */
    struct json *lists[LISTS]; /* NULL if the user may not read it */
    struct map volumes;        /* those that no row has yet, by name */
};

struct row {
    const char *ns, *claim, *status, *node, *size, *class_name, *volume;
};

static struct json *first_of(const struct listing *l, int list)
{
    return json_first(json_get(l->lists[list], "items"));
}

static void add_row(struct listing *l, const struct row *r)
{
    const int64_t size_bytes = r->size[0] ? quantity_text_value(str_of(r->size)) : 0;
    const char *last = "";
    char size[TERMINAL_SIZE_TEXT];
    if (l->ns && !cstr_eq(l->ns, r->ns))
        return;
    for (const struct json *b = first_of(l, BACKUPS); b; b = b->next) {
        const char *time =
            json_path_cstr(volume_backup_entry(b, str_of(r->ns), str_of(r->claim)), "time");
        last = strcmp(time, last) > 0 ? time : last;
    }
    struct json *item =
        terminal_table_add(&l->table, r->ns, r->claim, r->status, r->node,
                           size_bytes > 0 ? terminal_size((uint64_t)size_bytes, size) : "",
                           r->class_name, last, r->volume, NULL);
    json_remove(item, "size");
    json_set_i64(l->table.arena, item, "sizeBytes", size_bytes);
}

struct hosts {
    struct arena *arena;
    const char *names; /* with commas; NULL: the affinity does not name each node */
};

static void add_host(void *ctx, struct str key, struct str value)
{
    struct hosts *h = ctx;
    if (h->names && (str_is(key, STORAGE_HOSTNAME) || str_is(key, STORAGE_NODE_NAME)))
        h->names = arena_printf(h->arena, "%s%s" STR_FMT, h->names, h->names[0] ? "," : "",
                                STR_ARG(value));
    else
        h->names = NULL;
}

/* A volume that the built-in provisioner did not make has only its node affinity. */
static const char *node_of(const struct listing *l, const struct json *volume)
{
    struct hosts h = {l->table.arena, ""};
    if (storage_node_of_volume(volume)[0])
        return storage_node_of_volume(volume);
    return storage_places(volume, add_host, &h) && h.names ? h.names : "";
}

static void add_claim(struct listing *l, const struct json *claim)
{
    const char *name = json_path_cstr(claim, "spec.volumeName");
    const struct json *volume = map_remove(&l->volumes, str_of(name));
    const struct json *size = json_path(claim, "status.capacity.storage");
    add_row(l,
            &(struct row){
                json_path_cstr(claim, "metadata.namespace"), object_name(claim),
                json_path_cstr(claim, "status.phase"),
                volume ? node_of(l, volume) : storage_annotation(claim, STORAGE_SELECTED_NODE).p,
                size ? json_cstr(size) : json_path_cstr(claim, "spec.resources.requests.storage"),
                json_path_cstr(claim, "spec.storageClassName"), name});
}

static void add_others(struct listing *l)
{
    for (const struct json *v = first_of(l, VOLUMES); v; v = v->next)
        if (map_get(&l->volumes, str_of(object_name(v))) &&
            (json_path(v, "spec.local") || node_of(l, v)[0]))
            add_row(l, &(struct row){json_path_cstr(v, "spec.claimRef.namespace"),
                                     json_path_cstr(v, "spec.claimRef.name"),
                                     json_path_cstr(v, "status.phase"), node_of(l, v),
                                     json_path_cstr(v, "spec.capacity.storage"),
                                     json_path_cstr(v, "spec.storageClassName"), object_name(v)});
    for (const struct json *node = first_of(l, NODES); node; node = node->next)
        for (const struct json *r = json_first(storage_deleted_volumes(l->table.arena, node)); r;
             r = r->next) {
            const char *slash = strrchr(r->key.p, '/');
            add_row(l,
                    &(struct row){json_path_cstr(r, "namespace"), json_path_cstr(r, "claim"),
                                  "Deleted", object_name(node), json_path_cstr(r, "capacity"),
                                  json_path_cstr(r, "storageClassName"), slash ? slash + 1 : ""});
        }
}

static int get_claims(struct session *s, const char *ns, struct json **ret_list, struct err *err)
{
    return session_get(s,
                       ns ? session_path(s, "/api/v1/namespaces/", ns, "/persistentvolumeclaims")
                          : "/api/v1/persistentvolumeclaims",
                       ret_list, err);
}

static int list(struct session *s, struct listing *l, bool all, struct err *err)
{
    static const char *const paths[LISTS][2] = {
        [VOLUMES] = {"/api/v1/persistentvolumes", "volumes without a claim"},
        [NODES] = {"/api/v1/nodes", "deleted volumes"},
        [BACKUPS] = {MACHINE_API "/backups", "backups"}};
    struct json *claims = NULL;
    int rc = get_claims(s, l->ns, &claims, err);
    if (rc == -E_FORBIDDEN && !l->ns && !all &&
        (rc = get_claims(s, l->ns = session_namespace(s, NULL), &claims, err)) == 0)
        terminal_line(stderr, "Note: you may not list all claims, so these are those of %s.",
                      l->ns);
    for (size_t i = 0; i < LISTS && rc == 0; i++)
        if ((rc = session_get(s, paths[i][0], &l->lists[i], err)) == -E_FORBIDDEN) {
            terminal_line(stderr, "Note: %s are not shown, since you may not list %s.", paths[i][1],
                          strrchr(paths[i][0], '/') + 1);
            rc = 0;
        }
    for (struct json *v = first_of(l, VOLUMES); v && rc == 0; v = v->next)
        if (map_set(&l->volumes, str_of(object_name(v)), v, NULL) < 0)
            rc = err_set(err, E_NOMEM, "out of memory");
    if (rc < 0)
        return rc;
    for (const struct json *c = json_first(json_get(claims, "items")); c; c = c->next)
        add_claim(l, c);
    add_others(l);
    return terminal_table_report(&l->table, s->output, err);
}

int volume_list_main(const struct args *a)
{
    const bool all = a->flags[FLAG_ALL_NAMESPACES];
    struct listing l = {.ns = all ? NULL : a->flags[FLAG_NAMESPACE]};
    struct session s;
    struct err err = {0};
    if (!args_refuse_empty(a, (const enum flag[]){FLAG_NAMESPACE, FLAG_NONE}))
        return 2;
    session_init(&s, a);
    terminal_table_init(&l.table, s.arena, "NAMESPACE", "CLAIM", "STATUS", "NODE", "SIZE", "CLASS",
                        "LAST BACKUP", "VOLUME", NULL);
    const int rc = session_open(&s, &err) ?: list(&s, &l, all, &err);
    map_done(&l.volumes, NULL);
    return session_finish(&s, rc, &err);
}
