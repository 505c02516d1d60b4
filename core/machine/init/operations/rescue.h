/*
 * Handlers for the rescue port. See operations.h. They work on a read-only disk and on a locked
 * node, and ask no other process. On an installer, they work on the node of rescue_disk.h.
 *
 * A request from the rescue page has the argument `passphrase`, which may be empty. Its handler
 * then gets the disk key only from that passphrase, and never from the TPM.
 */
#ifndef INIT_OPERATIONS_RESCUE_H
#define INIT_OPERATIONS_RESCUE_H

#include "controlplane/store/backup/backup.h"
#include "lib/ipc/role.h"
#include "machine/init/operations/operations.h"

/* {passphrase} -> {hasPassphrase, hasData}. -E_FORBIDDEN: the node has another one. It also fails
 * if it cannot tell whether the node has one. hasData is false while the state partition is not
 * mounted: it may have a passphrase that was not checked. */
int operation_rescue_login(struct operation_call *call, struct err *err) MUST_CHECK;
/* -> {locked, readOnly}. On an installer: {disk, name, controlPlane}. */
int operation_rescue_status(struct operation_call *call, struct err *err) MUST_CHECK;
/* {passphrase, server} -> {kubeconfig}. Only on a control plane node that has this passphrase. */
int operation_rescue_kubeconfig(struct operation_call *call, struct err *err) MUST_CHECK;
/* {passphrase, step}, only on an installer. TAG_STEP_FIRST asks the supervisor to boot the node.
 *
 *   describe   -> {file}: its keelson.yaml, if it has a passphrase; or {lost}: why it has none
 *   write      {file, dropStored, emptyStore}. Rewrites its system (machine/install/reinstall.h),
 * and boots it. The options replace keelson.yaml, discard the stored NodeConfigurations, and set
 * the store aside for a new cluster with the same keys boot */
int operation_reinstall(struct operation_call *call, struct err *err) MUST_CHECK;

/* These write to a pipe, as in repair.h. */

/* A line of JSON for each local volume, {name, path, disk, claim, readOnly, deleted}, for each
 * hostPath directory of the appliance that is not empty, {name, path, hostPath}, and {path, error}
 * for a directory of volumes that cannot be read. `disk` is the name of a data disk, or absent. */
int operation_list_volumes(struct operation_call *call, struct err *err) MUST_CHECK;
/* A line of JSON for each file: {file, backup, time, sizeBytes, hasPassphrase, error}. */
int operation_list_backups(struct operation_call *call, struct err *err) MUST_CHECK;
/* {from}. The backup, without its encryption at rest. */
int operation_read_backup(struct operation_call *call, struct err *err) MUST_CHECK;

/* For the handlers above, and for restore.h. */

/* As operation_rescue_login. */
int rescue_check_passphrase(struct operation_call *call, bool *ret_has_one,
                            struct err *err) MUST_CHECK;
/* Replaces call->key_fd as described above. Fails if secret files cannot be read. */
int rescue_select_key(struct operation_call *call, struct err *err) MUST_CHECK;
/* On an installer: the URL of `endpoint` in the node's keelson.yaml, or NULL. */
const char *rescue_installed_server(struct operation_call *call);
/* A secret file of up to 32 KiB in a role's directory; empty if it cannot be read. */
struct str rescue_read_secret(const struct operation_call *call, int data_fd, enum role_id owner,
                              const char *path);

/* The store's directory and the backups in it, with the rights of `control`. */
struct rescue_store {
    int dir_fd;
    struct disk backups;
    struct disk_file *file;
    struct backup_source source; /* of that file */
};

/* *s starts as zeros, and must not move. */
int rescue_store_enter(struct operation_call *call, struct rescue_store *s,
                       struct err *err) MUST_CHECK;
/* Opens the argument `from`: the name of a file, or of a Backup, for its newest file. */
int rescue_store_open_backup(struct operation_call *call, struct rescue_store *s,
                             struct err *err) MUST_CHECK;
void rescue_store_done(struct rescue_store *s);
#define CLEANUP_RESCUE_STORE __attribute__((cleanup(rescue_store_done)))

#endif
