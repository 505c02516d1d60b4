/* See restic.h. */
#include "tests/sim/cluster/restic.h"

#include <stdlib.h>

#include "lib/base/assert.h"
#include "lib/base/map.h"
#include "tests/sim/cluster/machines.h"
#include "tests/sim/cluster/volumes.h"

enum { MAX_SNAPSHOTS = 512, MAX_STEP_MS = 8000 };

struct snapshot {
    const char *repository, *namespace, *claim;
    const char *backup, *time; /* NULL until it is committed */
    const char *rows;
};

static struct snapshot snapshots[MAX_SNAPSHOTS];
static size_t count;
static struct map passwords; /* by repository */
static const struct snapshot *staged[MACHINES];

static const char *argument(const struct appliance_call *call, const char *path)
{
    return sim_text("%s", json_path_cstr(call->arguments, path));
}

static void check_password(const struct appliance_call *call)
{
    const char *repository = argument(call, "secrets.directory");
    const char *password = argument(call, "secrets.password");
    const char *first = map_get(&passwords, str_of(repository));
    if (first && !cstr_eq(first, password))
        sim_fail("the password of the repository %s has changed", repository);
    const int rc = map_set(&passwords, str_of(repository), (void *)password, NULL);
    ASSERT(rc == 0);
}

static int back_up(int machine, const struct appliance_call *call, struct json *result,
                   struct err *err)
{
    const char *path = argument(call, "path");
    if (!*world_list(machine, path))
        return err_set(err, E_NOT_FOUND, "%s does not exist", path);
    ASSERT(count < MAX_SNAPSHOTS);
    snapshots[count] = (struct snapshot){.repository = argument(call, "secrets.directory"),
                                         .namespace = argument(call, "namespace"),
                                         .claim = argument(call, "claim"),
                                         .rows = volumes_read_rows(machine, path)};
    volumes_check_copy(machine, argument(call, "volume"), snapshots[count].rows);
    json_set_cstr(&sim.arena, result, "snapshot", sim_text("%zu", count++));
    return 0;
}

static int commit(const struct appliance_call *call)
{
    JSON_EACH (id, json_get(call->arguments, "snapshots")) {
        struct snapshot *s = &snapshots[strtoul(json_cstr(id), NULL, 10)];
        s->backup = argument(call, "backup");
        s->time = argument(call, "time");
    }
    return 0;
}

/* The newest. repository: NULL for any. */
static const struct snapshot *find(const char *repository, const char *backup,
                                   const char *namespace, const char *claim)
{
    for (const struct snapshot *s = snapshots + count; s-- > snapshots;)
        if (s->backup && (!repository || cstr_eq(s->repository, repository)) &&
            cstr_eq(s->backup, backup) && cstr_eq(s->namespace, namespace) &&
            cstr_eq(s->claim, claim))
            return s;
    return NULL;
}

bool restic_has_backup(const char *backup, const char *namespace, const char *claim)
{
    return find(NULL, backup, namespace, claim) != NULL;
}

static int stage(int machine, const struct appliance_call *call, struct json *result,
                 struct err *err)
{
    const char *repository = argument(call, "secrets.directory");
    staged[machine] = find(repository, argument(call, "backup"), argument(call, "namespace"),
                           argument(call, "claim"));
    if (!staged[machine])
        return err_set(err, E_NOT_FOUND, "the repository %s has no such snapshot", repository);
    json_set_cstr(&sim.arena, result, "time", staged[machine]->time);
    return 0;
}

static int run_step(int machine, const struct appliance_call *call, struct json *result,
                    struct err *err)
{
    const char *action = argument(call, "action");
    check_password(call);
    if (sim_chance(25))
        return err_set(err, E_TIMEOUT, "the target does not respond");
    return cstr_eq(action, "backup")    ? back_up(machine, call, result, err)
           : cstr_eq(action, "commit")  ? commit(call)
           : cstr_eq(action, "restore") ? stage(machine, call, result, err)
                                        : 0;
}

static int finish_restore(int machine, const struct appliance_call *call)
{
    const struct snapshot *s = staged[machine];
    staged[machine] = NULL;
    if (!json_path_bool(call->arguments, "replace", false))
        return 0;
    if (!s)
        sim_fail("node%d replaces a volume with nothing", machine + 1);
    volumes_replace_rows(machine, argument(call, "path"), s->namespace, s->claim,
                         argument(call, "request"), s->rows);
    return 0;
}

bool restic_serve(int machine, struct appliance_call *call)
{
    struct err err = {0};
    if (call->operation != OPERATION_RESTIC && call->operation != OPERATION_FINISH_IMPORT)
        return false;
    struct json *result = json_new(&sim.arena, JSON_OBJECT);
    call->result.rc = call->operation == OPERATION_RESTIC ? run_step(machine, call, result, &err)
                                                          : finish_restore(machine, call);
    call->result.message = sim_text("%s", err.text);
    call->result.body = call->result.rc ? NULL : result;
    call->delay_ms = owner_draw_delay_ns(MAX_STEP_MS) / MS;
    return true;
}
