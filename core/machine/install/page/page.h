/*
 * The role `installer`: serves the setup page while an installer in memory has no keelson.yaml.
 * It uses the API's port, so the address that reaches the page later reaches the cluster.
 *
 *   GET  /, /FILE                  the page (core/ui/src/setup); the only paths without a login
 *   POST /setup/session            with the console's code as bearer token: a session token
 *   GET  /setup/machine            OPERATION_INSTALL_HARDWARE's result, and the addresses
 *   PUT  /setup/backup             a backup, which is kept in memory
 *   POST /setup/bucket             with a bucket's settings (page_bucket.h): lists its backups
 *   POST /setup/download           with those and a key: takes that backup in place of an upload
 *   POST /setup/create, /setup/join, /setup/restore
 *                                  with a keelson.yaml: makes the plan (page_plan.h)
 *   POST /setup/restore?replace=NODE&poweredOff=NODE
 *                                  the same, with the name and settings of that node of the backup
 *   GET  /setup/admin.kubeconfig, /setup/recovery-passphrase.txt, /setup/backup-passphrase.txt
 *   POST /setup/install?disk=PATH&erase=PATH
 *                                  hands the plan to PID 1, and responds when that has ended
 *
 * The certificate and the code are new for each process, and the code is never logged. Nothing is
 * written to a disk before /setup/install, which requires that the first two files were downloaded.
 */
#ifndef INSTALL_PAGE_PAGE_H
#define INSTALL_PAGE_PAGE_H

#include "lib/ipc/role_env.h"

int installer_role_run(struct role_env *env, struct err *err) MUST_CHECK;

#endif
