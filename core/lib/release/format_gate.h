/*
 * The features that wait for a stored format. A cluster has one format number, which only rises,
 * and each node has one for its own files, which follows it. Until every control plane node is
 * confirmed on a release that knows a format, any of them may roll back, so its features stay off.
 * The Upgrade controller then raises the number, and from then on nodes refuse a release that
 * cannot read it. A new cluster starts with the newest format. Workers do not hold the number back,
 * so it says nothing about their release.
 *
 * To add a gate:
 *
 *  1. Add a row. The first one after a release also raises RELEASE_FORMAT_WRITES and
 *     RELEASE_FORMAT_READS_MAX (version.h).
 *  2. Read both forms, and write the new one only if format_allows(format, GATE_NAME). `format` is
 *     store_format() in the API server, ctl_format() in a controller, or the node's stored_format.
 *
 * The columns are the name, the first format that has the feature, what the code below that format
 * is for, and a test:
 *
 *  OLD_DATA       It reads what a release has stored. It stays.
 *  OLD_INTERFACE  It serves programs that were written for a release. It stays.
 *  OLD_RELEASE    It only runs beside an older release, or keeps a rollback to one possible. Once
 *                 the previous release has the format, tests/lint/format_gate_lint rejects the row:
 *                 delete it with that code. If a cluster needs the code while it migrates from
 *                 0.1.0 (docs/operate/migrate.md), the last column names the test that shows it.
 */
#ifndef RELEASE_FORMAT_GATE_H
#define RELEASE_FORMAT_GATE_H

#include <stdbool.h>
#include <stdint.h>

/* clang-format off */
#define FORMAT_GATES(X) \
    /* A node encrypts its secret files and backups, and keeps config.json in memory. */ \
    X(SECRET_FILES, 2, OLD_DATA, "") \
    /* A node that has not stored the cluster's CIDRs learns them, and assumes no defaults. */ \
    X(CLUSTER_NETWORK, 2, OLD_DATA, "") \
    /* Zeros may follow the last block of a snapshot. */ \
    X(PADDED_SNAPSHOTS, 2, OLD_DATA, "") \
    /* Members no longer publish their service account keys in entries of their own. */ \
    X(SHARED_SIGNING_KEYS, 2, OLD_RELEASE, "old_members_can_read_the_own_key") \
    /* Kubelets renew tokens on request, so a revoked signing key has a short grace period. */ \
    X(TOKEN_RENEWAL, 2, OLD_RELEASE, "old_kubelets_have_an_hour_to_renew_tokens") \
    /* A Service may hold more than 60 addresses and node ports. */ \
    X(MANY_NODE_PORTS, 2, OLD_RELEASE, \
      "a_service_has_a_thousand_node_ports_once_no_node_can_roll_back") \
    /* The matchLabelKeys of a spread constraint are merged into its selector. */ \
    X(MERGED_SPREAD_KEYS, 2, OLD_RELEASE, "spread_keys_are_not_merged") \
    /* The cluster's CA may be rotated. */ \
    X(CA_ROTATION, 2, OLD_RELEASE, "the_ca_is_not_rotated") \
    /* A new cluster gets a scheduled Backup. */ \
    X(DEFAULT_BACKUP, 3, OLD_DATA, "") \
    /* Backups are compressed. */ \
    X(COMPRESSED_BACKUPS, 3, OLD_RELEASE, \
      "backups_are_compressed_only_once_no_member_can_roll_back") \
    /* A Backup may have encryptAtRest and maxDiskPercent. */ \
    X(BACKUP_DISK_FIELDS, 3, OLD_RELEASE, \
      "backups_are_compressed_only_once_no_member_can_roll_back") \
    /* The store's log may have the command that restores a backup in place. */ \
    X(RESTORE_IN_PLACE, 3, OLD_RELEASE, "the_format_and_the_cluster_are_checked") \
    /* Extension API servers are told to trust the front proxy's own CA, not the cluster's. */ \
    X(PROXY_CA, 4, OLD_RELEASE, "a_backup_of_the_last_release_starts_with_the_cluster_ca") \
    /* A Backup's status has the digest and the holders of each file. */ \
    X(BACKUP_HOLDERS, 4, OLD_RELEASE, "backups_have_no_holders") \
    /* Regular expressions may have Unicode classes. */ \
    X(UNICODE_CLASSES, 4, OLD_RELEASE, "refuses_what_the_last_release_mishandles") \
    /* Route sets may be packed, and have Unicode classes. */ \
    X(PACKED_ROUTES, 4, OLD_RELEASE, "routes_have_no_unicode_classes") \
    /* A StorageClass may keep deleted volumes. */ \
    X(DELETED_VOLUMES, 4, OLD_RELEASE, \
      "backups_are_compressed_only_once_no_member_can_roll_back") \
    /* Local volumes may be encrypted. */ \
    X(ENCRYPTED_VOLUMES, 4, OLD_RELEASE, "a_volume_is_encrypted_as_requested_or_not_created") \
    /* Local volumes may be cloned. */ \
    X(VOLUME_CLONES, 4, OLD_RELEASE, "a_clone_waits_for_its_stored_format") \
    /* A Backup may include volumes, and a VolumeRestore may be created. */ \
    X(VOLUME_BACKUPS, 4, OLD_RELEASE, "volume_backups_are_refused") \
    /* Notifiers may be created. */ \
    X(NOTIFIERS, 4, OLD_RELEASE, "notifiers_are_refused") \
    /* A NodeMachine may have spec.trial, and reasons in its status. The old code is \
     * kube/machine_api/trial_old_form.h, which also serves workers that run 0.4.0. */ \
    X(TYPED_TRIALS, 5, OLD_RELEASE, "") \
    /* A configuration may set the periods after a node's failure. */ \
    X(NODE_FAILURE_KEYS, 5, OLD_RELEASE, "") \
    /* A configuration may turn the watchdog off, and make a power loss a note. */ \
    X(SHUTDOWN_KEYS, 5, OLD_RELEASE, "") \
    /* A deleted volume's record has its claim's metadata, which makes it too long for 0.4.0. */ \
    X(CLAIM_METADATA, 5, OLD_RELEASE, "") \
    /* Volume backups and restores are VolumeJobs, and a claim in a Backup's status has the reason \
     * why it was skipped. The old code is kube/volume/volume_job_old_form.h and its users, which \
     * also serve workers that run 0.4.0. */ \
    X(VOLUME_JOBS, 5, OLD_RELEASE, "") \
    /* An Upgrade may take another release and have a window, and has conditions for kstatus. */ \
    X(DECLARATIVE_UPGRADES, 5, OLD_RELEASE, "") \
    /* A configuration may have storage.existing_disks. */ \
    X(EXISTING_DISKS, 5, OLD_RELEASE, "") \
    /* The cluster may be shut down: a NodeMachine's spec.power may have a deadline. */ \
    X(CLUSTER_SHUTDOWN, 5, OLD_RELEASE, "") \
    /* A Notifier may have spec.workloads. */ \
    X(NOTIFIED_WORKLOADS, 5, OLD_RELEASE, "") \
    /* The web console may remember a browser, whose record 0.4.0 would delete. */ \
    X(REMEMBERED_BROWSERS, 5, OLD_RELEASE, "") \
    /* A configuration may let the web console log in at the OIDC issuer. */ \
    X(OIDC_LOGIN_KEYS, 5, OLD_RELEASE, "") \
    /* Data disks may be mirrored. */ \
    X(MIRRORS, 5, OLD_RELEASE, "") \
    /* Volumes may be replicated. */ \
    X(REPLICATED_VOLUMES, 5, OLD_RELEASE, "")
/* clang-format on */

enum format_gate {
#define X(name, format, kind, test) GATE_##name,
    FORMAT_GATES(X)
#undef X
};

/* The first format that has the feature. To decide anything, use format_allows. */
static inline uint32_t format_of_gate(enum format_gate gate)
{
#define X(name, format, kind, test) [GATE_##name] = (format),
    static const uint32_t formats[] = {FORMAT_GATES(X)};
#undef X
    return formats[gate];
}

static inline bool format_allows(int64_t format, enum format_gate gate)
{
    return format >= format_of_gate(gate);
}

#endif
