/*
 * The disks and NICs of a baseline, for node.c. Names and order change with the kernel, and now and
 * then so does a WWID, a MAC address or a bus address, so any one identifier is enough.
 *
 * Left out, because they come and go: network and removable disks, USB disks, volumes that a CSI
 * driver has attached, bonds, VLANs, SR-IOV virtual functions, and USB NICs without a link. A data
 * disk counts however it is attached.
 */
#ifndef HEALTH_DEVICES_H
#define HEALTH_DEVICES_H

#include "lib/codec/json.h"

void health_devices_record(struct arena *a, struct json *baseline, const struct json *node,
                           const struct json *machine);
/* -E_UNAVAILABLE names a device that is missing. */
int health_devices_compare(const struct json *baseline, const struct json *machine,
                           struct err *err) MUST_CHECK;

#endif
