/* See backup_nodes.h. The keys of Nodes sort before those of NodeMachines. */
#include "machine/install/page/backup_nodes.h"

#include "machine/install/page/node_settings.h"

#define CONTROL_PLANE_LABEL "node-role.kubernetes.io/control-plane"

enum { ARENA_BYTES = 64 << 20 };

static void add_node(struct backup_nodes *b, struct arena *scratch, const struct json *object)
{
    struct arena *a = b->arena;
    const struct str name = json_path_str(object, "metadata.name");
    const bool control_plane = json_get(json_path(object, "metadata.labels"), CONTROL_PLANE_LABEL);
    (void)scratch;
    if (!name.n ||
        (!control_plane && b->workers++ >= BACKUP_NODES_MAX_WORKERS && !str_eq(name, b->chosen)))
        return;
    if (!b->nodes)
        b->nodes = json_new(a, JSON_OBJECT);
    struct json *node = json_set_key(a, b->nodes, name, json_new(a, JSON_OBJECT));
    json_set_str(a, node, "name", name);
    json_set_bool(a, node, "controlPlane", control_plane);
}

static void add_machine(struct backup_nodes *b, struct arena *scratch, const struct json *object)
{
    const struct str name = json_path_str(object, "metadata.name");
    struct json *node = json_get_str(b->nodes, name);
    if (!node)
        return;
    const struct node_settings_input in = {json_get(object, "status"), b->machine, b->given,
                                           json_path_bool(node, "controlPlane", false)};
    const struct node_settings settings = node_settings_choose(scratch, &in);
    if (scratch->failed) {
        json_set_bool(b->arena, node, "tooLarge", true);
        return;
    }
    for (const struct json *member = json_first(settings.report); member; member = member->next)
        json_set_key(b->arena, node, member->key, json_clone(b->arena, member));
    if (str_eq(name, b->chosen))
        b->chosen_values = json_clone(b->arena, settings.values);
}

static void add_configuration(struct backup_nodes *b, struct arena *scratch,
                              const struct json *object)
{
    (void)scratch;
    b->sets_passphrase |= !json_absent(json_path(object, "spec.config.backup.passphrase"));
}

static void add_volume(struct backup_nodes *b, struct arena *scratch, const struct json *object)
{
    (void)scratch;
    backup_volumes_add_volume(&b->volumes, object);
}

static void add_backup(struct backup_nodes *b, struct arena *scratch, const struct json *object)
{
    backup_volumes_add_backup(&b->volumes, scratch, object);
}

int backup_nodes_add(struct backup_nodes *b, struct str key, struct str value)
{
    static const struct kind {
        const char *prefix;
        void (*add)(struct backup_nodes *b, struct arena *scratch, const struct json *object);
    } kinds[] = {
        {"/core/nodes/", add_node},
        {"/core/persistentvolumes/", add_volume},
        {"/machine.keelson.dev/backups/", add_backup},
        {"/machine.keelson.dev/nodeconfigurations/", add_configuration},
        {"/machine.keelson.dev/nodemachines/", add_machine},
    };
    for (const struct kind *k = kinds; k < kinds + sizeof kinds / sizeof kinds[0]; k++) {
        if (!str_starts(key, str_of(k->prefix)))
            continue;
        CLEANUP_ARENA struct arena scratch;
        struct json *object;
        arena_init(&scratch, ARENA_BYTES);
        /* A malformed object must not prevent the restore of the others. */
        if (json_parse(&scratch, value, NULL, &object, NULL) < 0)
            return scratch.failed ? -E_NOMEM : 0;
        k->add(b, &scratch, object);
        return b->arena->failed ? -E_NOMEM : 0;
    }
    return 0;
}
