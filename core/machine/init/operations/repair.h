/*
 * The operations behind lib/port/repair.h. The input of each is a pipe: the response is written to
 * it, or the archive is read from it. Their arguments are strings, named as the request's
 * parameters.
 */
#ifndef INIT_OPERATIONS_REPAIR_H
#define INIT_OPERATIONS_REPAIR_H

#include "machine/init/operations/operations.h"

/* Makes a write to a pipe without a reader an error. Fails if the caller has passed no pipe. */
int repair_begin(const struct operation_call *call, struct err *err) MUST_CHECK;

/* {dataDisks: the Node's annotation}. See drivers/repair/disk_usage.h. */
int operation_disk_usage(struct operation_call *call, struct err *err) MUST_CHECK;

/* {path}. See drivers/repair/files.h. The second returns {changed, errors, errorLines}. */
int operation_list_files(struct operation_call *call, struct err *err) MUST_CHECK;
int operation_read_files(struct operation_call *call, struct err *err) MUST_CHECK;
/* {path, mode: "", "recursive" or "contents", orphan}. It has no response. A copy of a replicated
 * volume can only be emptied, and only with `orphan`. */
int operation_remove_files(struct operation_call *call, struct err *err) MUST_CHECK;

/* {path, sizeBytes} of a volume. Unpacks the archive, durably, into a directory beside it. */
int operation_unpack_volume(struct operation_call *call, struct err *err) MUST_CHECK;
/* {path, replace: a boolean}, and no pipe. Exchanges the two directories atomically if `replace`,
 * and then removes the one beside the volume. */
int operation_finish_import(struct operation_call *call, struct err *err) MUST_CHECK;

/* {interface, host, port, seconds, maxBytes, packetBytes}, each optional. Writes a pcap file. */
int operation_capture(struct operation_call *call, struct err *err) MUST_CHECK;

/* {query: that of kube/logs/log_query.h}. Writes the matching lines, also those that are logged
 * later, until the reader has gone. */
int operation_follow_log(struct operation_call *call, struct err *err) MUST_CHECK;

#endif
