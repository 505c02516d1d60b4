/* See site.h. */
#include "tests/sim/restores/site.h"

#include "lib/base/assert.h"
#include "lib/codec/time.h"
#include "tests/sim/cluster/volumes.h"

enum { WRITE_PERIOD_MS = 900 };

const char *const app_names[APPS] = {"db", "web"};

static struct cluster clusters[MAX_CLUSTERS];
static int count;
static struct cluster *assigned[MACHINES];

int64_t site_now_s(void)
{
    return world_realtime_ns(WORKSTATION) / SECOND;
}

const char *site_time_text(int64_t time_s)
{
    char text[TIME_TEXT];
    time_format(time_s * 1000000, text);
    return sim_text("%s", text);
}

const char *site_moment_of(const char *rows)
{
    return rows + strcspn(rows, " ");
}

/* ---- clusters ---- */

struct cluster *site_restore(const struct file *file, int control)
{
    ASSERT(count < MAX_CLUSTERS);
    struct cluster *c = &clusters[count];
    *c = (struct cluster){.number = ++count,
                          .control = control,
                          .origin = file,
                          .born_s = site_now_s(),
                          .objects = file->objects};
    return c;
}

void site_assign(int machine, struct cluster *c)
{
    assigned[machine] = c;
}

struct cluster *site_cluster_on(int machine)
{
    return assigned[machine];
}

const struct cluster *site_cluster_with_id(const char *id)
{
    for (const struct cluster *c = clusters; c < clusters + count; c++)
        if (c->id && cstr_eq(c->id, id))
            return c;
    return NULL;
}

int site_machine_of(const struct cluster *c, int app)
{
    if (c->objects.nodes[app] == CONTROL)
        return c->control;
    return c->control == CONTROL ? WORKER : -1;
}

/* ---- data ---- */

static const char *directory_of(const struct claim *claim)
{
    return sim_text(DATA_DIR "/volumes/%s", claim->volume);
}

const char *site_read(const struct cluster *c, const struct claim *claim)
{
    return volumes_read_rows(site_machine_of(c, claim->app), directory_of(claim));
}

static bool is_of_app(const struct fake_container *container, int app)
{
    return cstr_eq(container->pod->name, app_names[app]);
}

bool site_is_running(const struct cluster *c, int app)
{
    const int machine = site_machine_of(c, app);
    for (const struct fake_container *container = NULL;
         machine >= 0 && (container = containers_next(machine, container));)
        if (is_of_app(container, app))
            return true;
    return false;
}

static bool is_on(const struct cluster *c, const struct claim *claim, int machine)
{
    return claim->volume && site_machine_of(c, claim->app) == machine;
}

void site_check_volumes(void)
{
    for (int machine = 0; machine < MACHINES; machine++) {
        struct cluster *c = assigned[machine];
        if (!c)
            continue;
        EACH_CLAIM (claim, c)
            if (is_on(c, claim, machine) && claim->rows &&
                !cstr_eq(site_read(c, claim), claim->rows))
                sim_fail("nobody restores %s, but it has \"%s\" instead of \"%s\"", claim->name,
                         site_read(c, claim), claim->rows);
    }
}

static void write_moment(struct cluster *c, int app, int machine)
{
    EACH_CLAIM (claim, c)
        if (claim->app == app && !(is_on(c, claim, machine) && claim->rows))
            return;
    EACH_CLAIM (claim, c)
        if (claim->app == app) {
            claim->rows = sim_text("%s of cluster %d at %.3f", claim->name, c->number,
                                   (double)sim.now_ns / SECOND);
            world_write(machine, sim_text("%s/rows", directory_of(claim)), str_of(claim->rows));
        }
}

static void keep_writing(void *ctx)
{
    (void)ctx;
    for (;; task_sleep(WRITE_PERIOD_MS * MS)) {
        site_check_volumes();
        for (int machine = 0; machine < MACHINES; machine++)
            for (int app = 0; assigned[machine] && app < APPS; app++)
                if (site_is_running(assigned[machine], app))
                    write_moment(assigned[machine], app, machine);
    }
}

static void starting(int machine, const struct fake_container *container)
{
    struct cluster *c = assigned[machine];
    if (!c)
        return;
    EACH_CLAIM (claim, c)
        if (is_of_app(container, claim->app) && is_on(c, claim, machine)) {
            c->started_s[claim->app] = site_now_s();
            if (!claim->rows && !claim->seen)
                claim->seen = site_read(c, claim);
        }
}

static void replacing(int machine, const char *directory, const char *uid)
{
    struct cluster *c = assigned[machine];
    EACH_CLAIM (claim, c)
        if (is_on(c, claim, machine) && cstr_eq(directory_of(claim), directory) &&
            !(claim->restore && cstr_eq(claim->restore, uid))) {
            claim->restore = uid;
            claim->replaced = site_read(c, claim);
        }
}

void site_init(void)
{
    static const struct file none = {
        .objects.claims = {{.name = "data", .app = 0, .selected = true},
                           {.name = "log", .app = 0, .selected = true},
                           {.name = "media", .app = 1, .selected = true}}};
    struct cluster *first = site_restore(&none, CONTROL);
    first->origin = NULL;
    assigned[CONTROL] = assigned[WORKER] = first;
    containers_observe(&(struct container_hooks){.starting = starting, .replacing = replacing});
    task_start(keep_writing, NULL);
}
