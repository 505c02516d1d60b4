/*
 * `keelson objects`: lists the objects of a backup, and restores some of them into the running
 * cluster. The whole backup is read and verified before the first write.
 */
#include "cmd/cli/commands.h"
#include "cmd/cli/objects_apply.h"
#include "cmd/cli/objects_backup.h"
#include "lib/codec/time.h"

/* Anonymous requests may read this object, and it is as old as its cluster. */
#define CLUSTER_INFO_KEY  "/core/configmaps/kube-public/cluster-info"
#define CLUSTER_INFO_PATH "/api/v1/namespaces/kube-public/configmaps/cluster-info"

struct objects {
    struct session s;
    struct objects_backup backup;
    const char *ns;
    struct backup_info info;
    uint64_t listed;
    struct json *items; /* with --output */
    /* restore */
    struct restore_options options;
    bool other_cluster;
    struct restore_plan plan;
    struct spool *texts;
    struct json *cluster_info;
};

/* False after a message. */
static bool take_flags(struct objects *o, const struct args *a)
{
    struct objects_backup *b = &o->backup;
    *b = objects_backup_of_flags(a);
    b->file = a->flags[FLAG_FILE];
    o->ns = a->flags[FLAG_NAMESPACE];
    session_init(&o->s, a);
    if (!b->file == !b->from)
        return !args_error(a, "objects requires a backup: either --file FILE or --from NAME");
    if (b->config && b->passphrase_file)
        return !args_error(a, "give either --config or --passphrase-file");
    return true;
}

static void describe(const struct backup_info *info)
{
    char time[TIME_TEXT];
    time_format(info->time_s * 1000000, time);
    terminal_line(stderr, "The backup is intact. It was taken at %s by %s.", time, info->program);
}

/* ---- list ---- */

static int list_value(void *ctx, struct store_value *v, struct err *err)
{
    struct objects *o = ctx;
    struct restore_key k;
    (void)err;
    if (!restore_key_parse(store_value_key(v), store_value_bytes(v), &k) ||
        (o->ns && !str_is(k.ns, o->ns)))
        return 0;
    if (o->s.output) {
        struct arena *a = &o->s.memory;
        struct json *item = json_append(a, o->items, json_new(a, JSON_OBJECT));
        json_set_str(a, item, "group", k.group);
        json_set_str(a, item, "resource", k.plural);
        json_set_str(a, item, "namespace", k.ns);
        json_set_str(a, item, "name", k.name);
        o->listed++;
        return 0;
    }
    const struct str ns = k.ns.n ? k.ns : STR("-");
    if (!o->listed++)
        terminal_line(stdout, "%-20s OBJECT", "NAMESPACE");
    terminal_line(stdout, "%-20.*s " STR_FMT "%s" STR_FMT "/" STR_FMT, STR_ARG(ns),
                  STR_ARG(k.plural), k.group.n ? "." : "", STR_ARG(k.group), STR_ARG(k.name));
    return 0;
}

int objects_list_main(const struct args *a)
{
    struct objects o = {0};
    const struct backup_visitor visitor = {.value = list_value, .ctx = &o};
    struct err err = {0};
    if (!take_flags(&o, a))
        return 2;
    o.items = json_new(o.s.arena, JSON_ARRAY);
    int rc = o.backup.from ? session_open(&o.s, &err) : 0;
    if (rc == 0 && (rc = objects_backup_read(&o.s, &o.backup, &visitor, &o.info, &err)) == 0)
        describe(&o.info);
    if (rc == 0 && o.ns && !o.listed)
        rc = err_set(&err, E_NOT_FOUND, "the backup has no objects in namespace %s", o.ns);
    if (rc == 0 && o.s.output)
        rc = terminal_print_items(o.s.output, o.s.arena, o.items, &err);
    return session_finish(&o.s, rc, &err);
}

/* ---- restore ---- */

static int plan_value(void *ctx, struct store_value *v, struct err *err)
{
    struct objects *o = ctx;
    const struct str key = store_value_key(v), text = store_value_bytes(v);
    struct restore_entry *e;
    int rc = str_is(key, CLUSTER_INFO_KEY)
                 ? json_parse(o->s.arena, text, NULL, &o->cluster_info, err)
                 : 0;
    if (rc < 0 || (rc = restore_plan_add(&o->plan, key, text, &e, err)) < 0 || !e)
        return rc;
    e->offset_bytes = spool_size(o->texts);
    e->size_bytes = (uint32_t)text.n;
    return spool_append(o->texts, text, err);
}

static int get_anonymously(struct session *s, const char *path, struct json **ret_object,
                           struct err *err)
{
    const struct kubeconfig config = s->config;
    session_use_certificate(s, config.ca_pem, STR(""), STR(""));
    const int rc = session_get(s, path, ret_object, err);
    session_use_certificate(s, config.ca_pem, config.cert_pem, config.key_pem);
    s->config = config;
    return rc;
}

/* A backup names its cluster by the UID of kube-system, which few users may read. */
static int check_cluster(struct objects *o, struct err *err)
{
    struct str uid = str_of(o->info.cluster);
    struct json *live;
    int rc = session_get(&o->s, "/api/v1/namespaces/kube-system", &live, err);
    if (rc == -E_FORBIDDEN) {
        uid = json_path_str(o->cluster_info, "metadata.uid");
        rc = get_anonymously(&o->s, CLUSTER_INFO_PATH, &live, err);
    }
    if (rc < 0)
        return err_wrap(err, rc, "cannot identify the cluster (--other-cluster skips this)");
    if (!str_eq(uid, json_path_str(live, "metadata.uid")))
        return err_set(err, E_INVALID,
                       "the backup is of another cluster than %s: check the context, or add "
                       "--other-cluster",
                       o->s.config.server);
    return 0;
}

/* Without that Backup, the claims would stay empty and held. Not every user may read it. */
static int check_volumes_from(struct session *s, const char *name, struct err *err)
{
    struct json *backup = NULL;
    const int rc = session_get(s, session_path(s, MACHINE_API "/backups/", name, ""), &backup, err);
    if (rc == -E_NOT_FOUND)
        return err_set(err, E_NOT_FOUND,
                       "--volumes-from: there is no Backup %s: check the name, or create the "
                       "Backup again with its former target",
                       name);
    if (rc == 0 && !json_path(backup, "spec.volumes"))
        return err_set(err, E_INVALID, "--volumes-from: the Backup %s has no spec.volumes", name);
    return rc == -E_FORBIDDEN ? 0 : rc;
}

static int restore(struct objects *o, struct err *err)
{
    const struct backup_visitor visitor = {.value = plan_value, .ctx = o};
    int rc = o->options.volumes_from ? check_volumes_from(&o->s, o->options.volumes_from, err) : 0;
    if (rc < 0 || (rc = spool_new(&o->texts, err)) < 0 ||
        (rc = objects_backup_read(&o->s, &o->backup, &visitor, &o->info, err)) < 0)
        return rc;
    describe(&o->info);
    if ((!o->other_cluster && (rc = check_cluster(o, err)) < 0) ||
        (rc = restore_plan_finish(&o->plan, err)) < 0)
        return rc;
    const bool is_its_run =
        o->options.volumes_from && cstr_eq(o->info.origin.backup, o->options.volumes_from);
    o->options.time_s = is_its_run ? o->info.origin.time_s : o->info.time_s;
    o->options.cluster_id = o->info.origin.cluster_id;
    return objects_apply(&o->s, &o->plan, o->texts, &o->options, err);
}

int objects_restore_main(const struct args *a)
{
    struct objects o = {.options = {.dry_run = a->flags[FLAG_DRY_RUN],
                                    .overwrite = a->flags[FLAG_OVERWRITE],
                                    .empty_volumes = a->flags[FLAG_EMPTY_VOLUMES],
                                    .volumes_from = a->flags[FLAG_VOLUMES_FROM]},
                        .other_cluster = a->flags[FLAG_OTHER_CLUSTER]};
    const char *selectors[RESTORE_SELECTORS_MAX + 1] = {0};
    struct err err = {0};
    if (!args_copy_words(a, RESTORE_SELECTORS_MAX, selectors) || !take_flags(&o, a))
        return 2;
    if (!o.ns && !selectors[0])
        return args_error(a, "objects restore requires --namespace, or the objects to restore");
    int rc = session_open(&o.s, &err);
    if (rc == 0) {
        const struct restore_request request = {.ns = session_namespace(&o.s, o.ns),
                                                .selectors = selectors};
        if ((rc = restore_plan_init(&o.plan, &request, &err)) == 0)
            rc = restore(&o, &err);
        else if (rc == -E_INVALID)
            rc = args_point_to_help(a->command, rc, &err);
        restore_plan_done(&o.plan);
    }
    spool_free(o.texts);
    return session_finish(&o.s, rc, &err);
}
