/*
 * The gate for changes of stored formats. A cluster has one format number, which only rises. Until
 * every member is confirmed on a release that knows a new format, any of them may roll back, so the
 * format must not be written. To change a format:
 *
 *  1. Raise RELEASE_FORMAT_WRITES and RELEASE_FORMAT_READS_MAX (lib/release/version.h) to N.
 *  2. Read both forms, and write the new one only if store_format(store) >= N
 * (controlplane/store/format.h).
 *
 * The Upgrade controller raises the number once no Upgrade is in progress and all members are
 * confirmed. From then on nodes refuse a release that cannot read it, and so does `control`.
 * A new cluster starts with the newest format.
 *
 * Format 2: encrypted secret files (lib/port/secret_file.h) and backups
 * (controlplane/backup/sealed_backups.h), containers' config.json in memory, and
 * `boot_partition.imported` in keelson.yaml. Format 3: compressed backups
 * (controlplane/store/backup/backup.h), and a Backup's `encryptAtRest` and `maxDiskPercent`. Format
 * 4: the front proxy's own CA, packed route sets (kube/machine_api/route_set.h), and the digests
 * and holders of backups (controlplane/backup/record.h); deleted volumes
 * (lib/port/deleted_volume.h); a NodeMachine's status.configuration.file
 * (machine/config/config_public.h); encrypted volumes (controlplane/keys/volume_key.h).
 */
#ifndef PORT_STORED_FORMAT_H
#define PORT_STORED_FORMAT_H

#include <stdint.h>

/* A node has a number for its own files too: see machine/init/supervisor_state.h. */
#define STORED_FORMAT_FILE_PREFIX "format-"

struct stored_format {
    uint32_t newest; /* that this release can write */
    uint32_t (*current)(void *ctx);
    /* Asks for a higher number; `current` shows what became of it. */
    int (*raise)(void *ctx, uint32_t format);
    void *ctx;
};

#endif
