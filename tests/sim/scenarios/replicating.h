/* Replicated volumes in scenarios. The invariants of tests/sim/cluster/replicas.h hold throughout.
 */
#ifndef TESTS_SIM_SCENARIOS_REPLICATING_H
#define TESTS_SIM_SCENARIOS_REPLICATING_H

#include "tests/sim/cluster/replicas.h"
#include "tests/sim/scenarios/observe.h"

#define CLAIMS CORE_API "/persistentvolumeclaims/"

/* A workload of one pod. Its claim is data-NAME-0. */
struct app {
    const char *name, *kind; /* by default db, a StatefulSet */
    const char *size;        /* by default 1Gi */
    const char *spec;        /* further fields of the pod */
    const char *claim_metadata, *claim_spec;
    bool has_second_claim; /* logs-NAME-0 */
    struct machine *primary, *secondary;

    /* Set by app_start. */
    const char *record;
    struct replica_volume *volume;
};

void app_create(struct app *app); /* without placing it */
/* Places the copies on its two machines, and waits until they are in sync and the pod writes. */
void app_start(struct app *app);
void app_await(struct app *app); /* the same for one that exists already */
const char *app_claim_path(const struct app *app);
const char *app_path(const struct app *app);
const char *app_pod_on(const struct app *app, const struct machine *m); /* its UID, or NULL */

const char *app_writes_on(const struct app *app, const struct machine *m); /* in the last second */
const char *app_is_paused(const struct app *app);
const char *app_has_phase(const struct app *app, const char *phase);
const char *app_is_healthy(const struct app *app); /* by its record and by its devices */
const char *app_paused_for(const struct app *app, int min_s, int max_s); /* at most, so far */
/* Waits until the volume and the cluster are healthy, and the pod writes. */
void app_expect_recovery(const struct app *app);

const char *app_file(const struct app *app, const char *name); /* its path on the primary */
const char *app_has_file(const struct app *app, const char *name, const char *content);
const char *has_no_copy(const struct machine *m, const char *name); /* nor any device */

struct machine *follower(const struct machine *except); /* a member that is not the leader */
void cordon(const struct machine *m, bool on);
void cut_between(const struct machine *a, const struct machine *b, bool cut);

#endif
