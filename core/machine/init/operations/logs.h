/*
 * Handlers for logs and rescue. See operations.h. Each reads as root, and gives up its rights
 * before it parses anything.
 */
#ifndef INIT_OPERATIONS_LOGS_H
#define INIT_OPERATIONS_LOGS_H

#include <sys/stat.h>

#include "kube/logs/log_record.h"
#include "machine/init/operations/operations.h"

/* Arguments: {boot, path, query}, the last two as for log_query_parse. Returns the response's body
 * as a file. */
int operation_read_log(struct operation_call *call, struct err *err) MUST_CHECK;
/* Arguments, each optional: {name, settings, node, pods}. Returns the archive as a file. */
int operation_support_bundle(struct operation_call *call, struct err *err) MUST_CHECK;
/* Finds the CAs that the rescue port trusts, and a serving certificate of the cluster's CA.
 * Arguments: {name, worker, publicKey}; the supervisor adds the CA of keelson.yaml as the input.
 * Result: {ca, certificate, key}, in PEM and each optional. Without `key`, the certificate is for
 * publicKey and {addresses}. Also {revocations}, the text of lib/net/revocation_list.h. */
int operation_rescue_identity(struct operation_call *call, struct err *err) MUST_CHECK;

/* For the handlers above, and for that which follows the log. */

#define LOGS_PROCESSES_MISSING                                                                \
    "the processes' log is not available on this host: the standard error of keelson run is " \
    "neither the systemd journal nor a file"

/* Reads the messages of boot 0, -1, ... into the call's arena. On a Linux host they are in the
 * systemd journal, or in the kernel's buffer and the file that is standard error. */
int logs_read_boot(struct operation_call *call, int64_t boot, struct boot_log *ret_log,
                   struct err *err) MUST_CHECK;
/* Adds what the appliance's files have of this boot, if they can be read. */
void logs_add_stored(struct operation_call *call, struct boot_log *log);
/* Adds what is unread of /dev/kmsg, which is open and does not block. */
int logs_add_kernel_messages(struct arena *a, int fd, struct boot_log *log,
                             struct err *err) MUST_CHECK;
bool logs_go_to_journald(const struct stat *standard_error);
unsigned logs_earlier_boots(const struct operation_call *call); /* 0 on a host */
int logs_drop_rights(struct err *err) MUST_CHECK;

#endif
