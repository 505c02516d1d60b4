/* See apps.h. */
#include "tests/sim/restores/apps.h"

#include "lib/codec/time.h"
#include "tests/sim/restores/ledger.h"
#include "tests/sim/runtime/host/containers.h"

#define CLAIMS_PATH CORE_API "/persistentvolumeclaims/"

enum { SCHEDULED = 2, PERIOD_S = 30, SETTLE_S = 3, MAX_FILES = 8 };

static struct file *files[MAX_FILES];
static size_t file_count;

static const char *pod_path(int app)
{
    return sim_text(CORE_API "/pods/%s", app_names[app]);
}

static const char *claim_path(const struct claim *c)
{
    return sim_text(CLAIMS_PATH "%s", c->name);
}

/* ---- pods and claims ---- */

static void create_pod(int app)
{
    const char *mounts = "", *volumes = "";
    EACH_CLAIM (c, PRIMARY)
        if (c->app == app) {
            mounts = sim_text("%s{name: %s, mountPath: /%s}, ", mounts, c->name, c->name);
            volumes = sim_text("%s{name: %s, persistentVolumeClaim: {claimName: %s}}, ", volumes,
                               c->name, c->name);
        }
    UNTIL(owner_apply(
        pod_path(app),
        sim_text("apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\n"
                 "spec: {nodeSelector: {kubernetes.io/hostname: %s}, volumes: [%s],\n"
                 "  tolerations: [{operator: Exists}],\n"
                 "  containers: [{name: main, image: \"app:1\", volumeMounts: [%s]}]}",
                 app_names[app], machines[PRIMARY->objects.nodes[app]].name, volumes, mounts)));
}

void app_start(int app)
{
    create_pod(app);
    UNTIL(site_is_running(PRIMARY, app) ? NULL : sim_text("%s does not run", app_names[app]));
}

const char *app_runs_current_pod(int app)
{
    const struct json *pod;
    const char *reason = owner_get(pod_path(app), &pod);
    const int machine = site_machine_of(PRIMARY, app);
    for (const struct fake_container *c = NULL; !reason && (c = containers_next(machine, c));)
        if (cstr_eq(c->pod->uid, json_path_cstr(pod, "metadata.uid")))
            return NULL;
    return reason ?: sim_text("the node of %s still runs another cluster's pod", app_names[app]);
}

void app_stop(int app)
{
    UNTIL(owner_delete(pod_path(app)) ?: owner_is_gone(pod_path(app)));
}

static void set_label(const struct claim *c)
{
    UNTIL(owner_patch(claim_path(c), c->selected
                                         ? "{\"metadata\":{\"labels\":{\"backup\":\"on\"}}}"
                                         : "{\"metadata\":{\"labels\":{\"backup\":null}}}"));
}

static const char *find_volume(struct claim *c)
{
    const struct json *object;
    const char *reason = owner_get(claim_path(c), &object);
    if (reason || !json_path_str(object, "spec.volumeName").n)
        return reason ?: sim_text("%s is not bound", c->name);
    c->volume = json_path_cstr(object, "spec.volumeName");
    return NULL;
}

void app_adopt_claim(struct claim *c)
{
    UNTIL(find_volume(c));
    set_label(c);
}

void app_create(int app)
{
    EACH_CLAIM (c, PRIMARY)
        if (c->app == app)
            UNTIL(owner_apply(
                claim_path(c),
                sim_text("apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {name: %s}\n"
                         "spec: {accessModes: [ReadWriteOnce],\n"
                         "  resources: {requests: {storage: 8Mi}}}",
                         c->name)));
    app_start(app);
    EACH_CLAIM (c, PRIMARY)
        if (c->app == app) {
            app_adopt_claim(c);
            c->rows = "";
        }
}

void app_delete_restore(const struct claim *c)
{
    UNTIL(owner_delete(sim_text(RESTORES "%s", c->name)));
}

void app_delete(int app)
{
    app_stop(app);
    file_count = 0;
    EACH_CLAIM (c, PRIMARY)
        if (c->app == app) {
            c->volume = c->rows = c->seen = NULL;
            UNTIL(owner_delete(claim_path(c)) ?: owner_is_gone(claim_path(c)));
            app_delete_restore(c);
        }
}

void app_toggle_selection(void)
{
    struct claim *c = &DRAW(PRIMARY->objects.claims);
    EACH_CLAIM (other, PRIMARY)
        if (!other->selected)
            c = other;
    c->selected = !c->selected;
    set_label(c);
    task_sleep(SETTLE_S * SECOND);
}

/* ---- Backups ---- */

static const char *backup_path(const struct backup *b)
{
    return sim_text(BACKUPS "%s", b->name);
}

static void create_backup(struct backup *b, const char *prefix, int period_s)
{
    static const char *const targets[] = {"/bucket", "/bucket", "/other-bucket"};
    *b = (struct backup){owner_new_name(prefix), period_s, 1 + (int)sim_below(4)};
    ledger_note_keep(b);
    const char *yaml = sim_text(
        "apiVersion: " MACHINE_VERSION "\nkind: Backup\nmetadata: {name: %s}\n"
        "spec: {%s keep: %d, volumes: {path: %s, selector: {matchLabels: {backup: \"on\"}}}}",
        b->name, period_s ? sim_text("schedule: '@every %ds',", period_s) : "", b->keep,
        DRAW(targets));
    UNTIL(owner_apply(backup_path(b), yaml));
}

void backup_schedule_two(void)
{
    struct backup *all = PRIMARY->objects.backups;
    create_backup(&all[0], "often", PERIOD_S);
    if (sim_below(2))
        task_sleep((int64_t)sim_below(PERIOD_S * SECOND));
    create_backup(&all[1], "seldom", PERIOD_S * (1 + (int)sim_below(3)));
}

struct backup *backup_run_once(void)
{
    struct backup *b = &PRIMARY->objects.backups[SCHEDULED + sim_below(MAX_BACKUPS - SCHEDULED)];
    if (b->name)
        UNTIL(owner_delete(backup_path(b)));
    create_backup(b, "once", 0);
    return b;
}

struct backup *backup_draw(bool scheduled)
{
    for (;;) {
        struct backup *b =
            &PRIMARY->objects.backups[sim_below(scheduled ? SCHEDULED : MAX_BACKUPS)];
        if (b->name)
            return b;
    }
}

static int64_t seconds_at(const struct json *object, const char *path)
{
    return time_text_ms(json_path_str(object, path), 0) / 1000;
}

static const char *has_backed_up(const struct backup *b, int64_t since_s)
{
    const struct json *object;
    const char *reason = owner_get(backup_path(b), &object);
    if (reason || seconds_at(object, "status.volumes.time") < since_s)
        return reason ?: sim_text("%s has not run", b->name);
    JSON_EACH (entry, json_path(object, "status.volumes.claims"))
        if (json_get(entry, "dueTime") && seconds_at(entry, "time") < since_s)
            return sim_text("%s has not backed up %s: %s", b->name, json_path_cstr(entry, "name"),
                            json_path_cstr(entry, "message"));
    return NULL;
}

void backup_await_volumes(const struct backup *b)
{
    const int64_t since_s = b->period_s ? site_now_s() : 1;
    UNTIL(has_backed_up(b, since_s));
}

/* ---- files ---- */

static const char *download(const struct backup *b, int64_t since_s, struct file *f)
{
    const struct json *before, *after;
    const char *reason = owner_get(backup_path(b), &before);
    f->time_s = seconds_at(before, "status.time");
    f->path = owner_new_name("/tmp/backup");
    if (reason || f->time_s < since_s)
        return reason ?: sim_text("%s has no new file", b->name);
    reason = owner_run(sim_text("backup --from %s %s", b->name, f->path))
                 ?: owner_get(backup_path(b), &after);
    return reason || seconds_at(after, "status.time") == f->time_s ? reason
                                                                   : "there is a newer file";
}

const struct file *files_download(const struct backup *b)
{
    struct file *f = arena_alloc(&sim.arena, sizeof *f);
    const int64_t since_s = b->period_s ? site_now_s() + SETTLE_S : 1;
    *f = (struct file){.cluster = PRIMARY, .backup = b->name, .objects = PRIMARY->objects};
    UNTIL(download(b, since_s, f));
    files[file_count < MAX_FILES ? file_count++ : sim_below(MAX_FILES)] = f;
    sim_trace("%s is the file of %s, run %lld", f->path, b->name, (long long)(f->time_s - START_S));
    return f;
}

const struct file *files_draw(void)
{
    return file_count ? files[sim_below(file_count)] : NULL;
}
