/*
 * The simulator's second scenario: an operator upgrades the cluster twice. Every plane and worker
 * is a machine with a kubelet and an agent that stages releases and really reboots.
 *
 *   upgrade_operator.c   the workloads, the Upgrades, and what must hold at the end
 *   upgrade_machine.c    the machines, and what must hold whenever one reboots
 *   configuration.c      NodeConfigurations that are rolled out meanwhile
 *   maintenance.c        resets that are requested meanwhile, and what may be disrupted at once
 *
 * All read the store of a plane directly, and write through its API.
 */
#ifndef TESTS_SIM_PLANES_UPGRADE_H
#define TESTS_SIM_PLANES_UPGRADE_H

#include "planes.h"

#define MACHINE_API  "/apis/machine.keelson.dev/v1alpha1/"
#define MACHINE_KEYS "/machine.keelson.dev/"
#define MERGE_PATCH  "application/merge-patch+json"

enum { MACHINES = PLANES + WORKERS, TEXT = 64 };

enum release_phase { IDLE, STAGING, STAGED, REFUSED, REBOOTING, TRIAL, CONFIRMED, ROLLED_BACK };

struct machine_configuration {
    struct session session;
    char request[TEXT], revision[TEXT], next_revision[TEXT], sources[4 * TEXT],
        next_sources[4 * TEXT];
    const char *phase; /* NULL: it has had no request */
    bool fails, has_failed;
    int64_t due_ns, seen_revision;
};

struct machine {
    struct machine_configuration configuration;
    struct kubelet kubelet;
    struct session agent;
    struct plane *plane; /* NULL: a worker */
    char version[TEXT], previous[TEXT], target[TEXT], request[TEXT];
    enum release_phase phase;
    bool rolls_back;                   /* its trial has failed, and it boots the previous release */
    int64_t phase_ns, due_ns, boot_ns; /* boot_ns 0: it is running */
    int64_t seen_revision;             /* of its NodeMachine */
};

/* What becomes of the first Upgrade. */
enum fate { SUCCEEDS, IS_REFUSED, ROLLS_BACK, IS_DELETED, FATES };

struct upgrade_world {
    struct world *world;
    struct machine machines[MACHINES];
    int machine_count, max_unavailable;
    enum fate fate;
    struct machine *victim; /* refuses the first release, or rolls it back */
    bool calm;              /* no faults but the outage */
    struct plane *outage;   /* its control is down for long, while its kubelet runs; or NULL */
    int64_t outage_ns, outage_end_ns;
    struct session operator;
    size_t step;
    bool started, deleted;
    int64_t pause_ns, checked_revision;
    unsigned reboots;
    struct session configurator;
    size_t configuration_step;
    int64_t configurator_revision;
    struct resets {
        struct session operators[2], agent;
        int count, disruptions;
        int64_t checked_revision;
        bool wrong_clock; /* some plane has had one */
    } resets;
};

#define FIRST_VERSION "0.3.1"
#define OLD_VERSION   "0.3.0"

/* NULL: there is none. */
struct json *stored_object(struct store *s, struct arena *a, const char *prefix, const char *name);
/* The first of those whose keys have the prefix. */
const struct json *stored_objects(struct store *s, struct arena *a, const char *prefix);
/* body has ' for ". */
void send_request(struct session *s, const char *method, const char *path, const char *body);

void machine_act(struct upgrade_world *u, struct machine *m);

void resets_act(struct upgrade_world *u, struct arena *a);

void configuration_act(struct upgrade_world *u, struct arena *a);
bool configuration_on_trial(const struct machine *m);
const char *configuration_check_end(const struct upgrade_world *u); /* as upgrade_check_end */

#endif
