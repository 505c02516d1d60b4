/* The simulator's side of the fake runtime: the processes in containers. */
#ifndef TESTS_SIM_RUNTIME_HOST_CONTAINERS_H
#define TESTS_SIM_RUNTIME_HOST_CONTAINERS_H

#include "tests/sim/runtime/table.h"

/* Optional. Each is called just before the event, and must not block. */
struct container_hooks {
    void (*starting)(int machine, const struct fake_container *c);
    void (*stopping)(int machine, const struct fake_container *c); /* at its first signal */
    void (*removing)(int machine, const char *directory);
    void (*moving)(int machine, const char *directory, enum deleted_volume_action action);
    /* With staged files, for the VolumeRestore of that UID. A power cut may still prevent it. */
    void (*replacing)(int machine, const char *directory, const char *uid);
};

void containers_observe(const struct container_hooks *hooks);
long containers_call(int machine, int operation, void *argument); /* for world_options.call */

/* The machine's next running container, or with NULL the first. NULL at the end. To make its
 * probes fail, raise its ready_ns. */
struct fake_container *containers_next(int machine, const struct fake_container *previous);
const struct pod_table *containers_table(int machine);
struct fake_service *containers_service(int machine);

/* Probe pods that are created from now on fail to look up the API, with this message; NULL: they
 * pass again. */
void containers_fail_probes(int machine, const char *message);
void containers_crash(struct fake_container *c); /* it exits with status 1 */
void containers_open_key(int machine);           /* of encrypted volumes; creates it if need be */
void containers_power_off(int machine);          /* call it with world_power */
void containers_wipe(int machine);               /* call it when the disk is erased */

#endif
