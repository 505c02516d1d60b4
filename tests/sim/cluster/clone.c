/* See clone.h. */
#include "tests/sim/cluster/clone.h"

#include <signal.h>

#include "lib/codec/time.h"
#include "tests/sim/cluster/backups.h"
#include "tests/sim/cluster/machines.h"

#define NODE "clone"

static bool cloning; /* a lock for the workstation's data directory */

/* Takes a new Backup if that one has failed for good. */
static const char *download(const char **name, const char *schedule, const char *file)
{
    const struct json *backup = NULL;
    const char *path = sim_text(MACHINE_API "/backups/%s", *name);
    const char *yaml =
        sim_text("apiVersion: " MACHINE_VERSION
                 "\nkind: Backup\nmetadata: {name: %s}\nspec: {plain: true, keep: 2, %s}",
                 *name, schedule);
    const char *reason = owner_apply(path, yaml) ?: owner_get(path, &backup);
    if (!reason && backups_is_lost(backup) && !(reason = owner_delete(path))) {
        *name = owner_new_name("source");
        return "the Backup is lost";
    }
    return reason ?: owner_run(sim_text("backup --plain --from %s %s", *name, file));
}

static void restore(const char *file)
{
    world_write(WORKSTATION, DATA_DIR "/empty", STR("")); /* creates the directory */
    world_remove(WORKSTATION, DATA_DIR "/empty");
    const struct command_result r = world_run(
        WORKSTATION, ARGV("keelson", "restore", file, "--data", DATA_DIR, "--yes"), NULL, 60);
    if (r.status)
        sim_fail("the restore into a new cluster fails: %s", r.err);
    if (!strstr(r.out, "revoked after the backup work again"))
        sim_fail("the restore does not say that it undoes revocations: %s", r.out);
}

static void check_files(const struct json *backup, int64_t restored_s)
{
    const bool scheduled = json_path(backup, "spec.schedule");
    JSON_EACH (file, json_path(backup, "status.files"))
        JSON_EACH (holder, json_get(file, "holders"))
            if (str_is(json_str(holder), NODE) &&
                (!scheduled || time_text_ms(json_path_str(file, "time"), 0) / 1000 < restored_s))
                sim_fail("the new cluster has written its state as %s",
                         json_path_cstr(file, "name"));
}

static const char *has_settled(struct world_api *api, int64_t restored_s)
{
    const struct response r = world_request(api, "GET", MACHINE_API "/backups", NULL);
    const char *reason = owner_failure("the new cluster", r);
    JSON_EACH (backup, json_get(r.body, "items")) {
        check_files(backup, restored_s);
        if (!str_is(json_path_str(backup, "status.node"), NODE) ||
            str_is(json_path_str(backup, "status.phase"), "Writing"))
            reason = sim_text("the new cluster has not finished the Backup %s", name_of(backup));
    }
    return reason;
}

static void run(void)
{
    const int64_t restored_s = world_realtime_ns(WORKSTATION) / SECOND;
    world_write(WORKSTATION, CONFIG_FILE, STR("name: " NODE "\n"));
    const int pid =
        world_start(WORKSTATION, ARGV("keelson", "run", "--role", "control", "--config",
                                      CONFIG_FILE, "--data", DATA_DIR, "--listen", "0.0.0.0:6443"));
    struct str kubeconfig;
    UNTIL((kubeconfig = world_read(WORKSTATION, DATA_DIR "/admin.kubeconfig")).n
              ? NULL
              : "the new cluster has no kubeconfig");
    struct world_api *api = world_api_open(WORKSTATION, kubeconfig, NULL);
    UNTIL(has_settled(api, restored_s));
    world_api_close(api);
    world_signal(pid, SIGTERM);
    UNTIL(world_running(pid) ? "the new cluster does not stop" : NULL);
}

void clone_from_backup(void)
{
    const char *name = owner_new_name("source"), *file = owner_new_name("/tmp/source");
    const char *schedule = sim_below(2) ? "schedule: '@every 15s'" : "";
    UNTIL(download(&name, schedule, file));
    UNTIL(owner_delete(sim_text(MACHINE_API "/backups/%s", name)));
    owner_lock(&cloning);
    task_sleep((int64_t)sim_below(5 * SECOND));
    restore(file);
    run();
    world_remove(WORKSTATION, DATA_DIR);
    cloning = false;
}
