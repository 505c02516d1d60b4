/*
 * A restore in place that arrives at the rescue port, on its way to `control`: secret files in the
 * store's directory. "restore-order" is a JSON object {name, cluster, run, revision, batches,
 * phase, onlyMember, onlyCorrupt, incomplete, message, volumes}; "restore-order.N" are the batches
 * (controlplane/store/backup/in_place.h).
 *
 *   Staging -> Committed -> Restored or Failed
 */
#ifndef BACKUP_RESTORE_ORDER_H
#define BACKUP_RESTORE_ORDER_H

#include "lib/codec/json.h"

#define RESTORE_ORDER_STAGING   "Staging"
#define RESTORE_ORDER_COMMITTED "Committed"
#define RESTORE_ORDER_RESTORED  "Restored"
#define RESTORE_ORDER_FAILED    "Failed"

/* *ret_order is NULL if there is none, or only an unreadable one. */
int restore_order_read(int dir_fd, struct arena *a, struct json **ret_order,
                       struct err *err) MUST_CHECK;
int restore_order_write(int dir_fd, struct arena *a, const struct json *order,
                        struct err *err) MUST_CHECK;
int restore_order_add(int dir_fd, struct arena *a, struct json *order, struct str batch,
                      struct err *err) MUST_CHECK;
int restore_order_batch(int dir_fd, struct arena *a, int64_t number, struct str *ret_batch,
                        struct err *err) MUST_CHECK;
/* Records the outcome, and then erases the batches. order may be NULL. */
int restore_order_end(int dir_fd, struct arena *a, struct json *order, const char *phase,
                      const char *message, struct err *err) MUST_CHECK;

#endif
