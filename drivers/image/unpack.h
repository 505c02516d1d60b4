/*
 * One layer of an image into one empty directory: decompressed, checked against its digests, and
 * written so that overlayfs (mounted with `userxattr`) stacks it. Whiteouts become character
 * devices 0/0, opaque directories get user.overlay.opaque; overlay's own attributes and whiteout
 * devices that a layer brings itself are dropped.
 *
 * A hard link to a file that the layer lacks becomes a symbolic link that begins with
 * UNPACK_LOWER_LINK, which dress.h replaces with the file of a lower layer.
 *
 * Meant for the role `unpack`, chrooted into the directory; every path is also resolved inside the
 * directory (openat2, RESOLVE_IN_ROOT), so that nothing outside is reached without the chroot
 * either. Blocks. On failure the directory holds what was written so far: clear it.
 */
#ifndef DRIVERS_IMAGE_UNPACK_H
#define DRIVERS_IMAGE_UNPACK_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"

struct unpack_options {
    int in_fd;           /* the layer as the registry serves it; read to its end */
    int root_fd;         /* the empty directory, opened O_RDONLY | O_DIRECTORY */
    const char *diff_id; /* "sha256:<hex>" of the plain tar, or NULL: not checked */
    uint64_t max_bytes;  /* of the plain tar and of the files in it; 0: UNPACK_MAX_BYTES */
    int implied_fd;      /* gets the directories that the layer has without listing them: clean paths, each
                            with a NUL behind it; and with "/" and a NUL, its links to lower layers. 0: not
                            wanted, and such links are refused */
    bool bare;           /* files, links and directories, owned by us: archives of images */
    /* The archive of a volume (port/volume_import.h): it has no whiteouts, and leads through no link. A
     * directory that it does not list gets the owner of its first entry.
     * An attribute that cannot be set is an error. */
    bool volume;
    bool allow_incomplete; /* with `volume` */
    unsigned strip;        /* with `volume`: leading components to drop from each clean path */
    int disk_fd; /* with `volume`: a file outside of the root's quota, on the same file system */
};

#define UNPACK_LOWER_LINK "/.//./"
#define UNPACK_MAX_BYTES (UINT64_C(64) << 30)

struct unpack_result {
    char diff_id[72]; /* what was seen */
    uint64_t bytes;   /* of the files */
    uint64_t skipped; /* device nodes that this machine does not permit */
};

/* -E_CORRUPT (digest mismatch, damaged), -E_SYNTAX (malformed or hostile), -E_TOO_LARGE,
 * -E_NO_SPACE, -E_LIMIT, -E_IO, -E_NOMEM; the message names the entry. */
int unpack_layer(const struct unpack_options *o, struct unpack_result *ret_result, struct err *err) MUST_CHECK;

/* The extended attributes that a volume's archive keeps. */
bool unpack_volume_xattr_wanted(const char *name);

#endif
