/* A guest's first keelson.yaml, from the files of a volume of cloud-init's NoCloud data source. */
#ifndef INSTALL_NOCLOUD_H
#define INSTALL_NOCLOUD_H

#include "lib/codec/json.h"

enum nocloud_file {
    NOCLOUD_USER_DATA,
    NOCLOUD_META_DATA,
    NOCLOUD_NETWORK_CONFIG,
    NOCLOUD_VENDOR_DATA,
    NOCLOUD_FILE__COUNT
};

enum { NOCLOUD_HEAD_BYTES = 34 * 1024 };

const char *nocloud_file_name(enum nocloud_file file);
/* From the beginning of a device: "iso9660" or "vfat" if its label is cidata, else NULL. */
const char *nocloud_volume_type(struct str head);

/* Appends a valid keelson.yaml to config, and to notes a line for whatever is ignored. A file that
 * is missing has p NULL. Fails only for user-data, or if network-config does not tell how the node
 * gets its address. An error begins with the file's name. */
int nocloud_convert(const struct str files[NOCLOUD_FILE__COUNT], struct buf *config,
                    struct buf *notes, struct err *err) MUST_CHECK;

#endif
