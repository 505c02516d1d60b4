/* The parts of the machine agent. agent.c lists them. */
#ifndef MACHINE_PARTS_H
#define MACHINE_PARTS_H

#include "machine/agent/agent.h"

/* Hardware, processes and power */
extern const struct machine_part machine_part_identity, machine_part_hardware,
    machine_part_processes, machine_part_power, machine_part_health;
/* An item of status.processes. */
struct json *machine_process_json(struct arena *a, const struct process_report *p);

/* Logs and rescue */
extern const struct machine_part machine_part_revocations;

/* Configuration */
extern const struct machine_part machine_part_configuration;

/* Encryption at rest */
extern const struct machine_part machine_part_encryption;

/* Data disks */
extern const struct machine_part machine_part_data_disks, machine_part_existing_disks;

/* Releases and boot slots */
extern const struct machine_part machine_part_release;

#endif
