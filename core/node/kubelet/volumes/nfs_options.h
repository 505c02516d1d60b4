/*
 * The mountOptions of an NFS volume, treated as mount.nfs(8) does: the options that it handles
 * itself are taken out, and the rest goes to the kernel, which validates them. See nfs(5).
 */
#ifndef NODE_VOLUMES_NFS_OPTIONS_H
#define NODE_VOLUMES_NFS_OPTIONS_H

#include "lib/codec/json.h"
#include "lib/port/net.h"

/* In the order of negotiation. With 4.2, Linux reads by READ_PLUS, to which nfs-ganesha before 6.2
 * responds with zeros instead of the data. */
enum nfs_version { NFS_4_1, NFS_4_2, NFS_4_0, NFS_3 };

enum {
    NFS_OPTIONS_MAX_BYTES = 3800,
    NFS_KERNEL_OPTIONS_BYTES = 4096, /* mount(2) takes one page */
};

struct nfs_options {
    char passed[NFS_OPTIONS_MAX_BYTES + 1]; /* each with a leading comma */
    enum nfs_version first, last;           /* to try */
    uint16_t probe_port; /* a TCP port that the server must have open for this mount to work */
    uint8_t family;      /* 4 or 6 if `proto` says so, else 0 */
    enum { NFS_LOCKS_DEFAULT, NFS_LOCKS_SERVER, NFS_LOCKS_LOCAL } locks;
};

/* list: an array of strings, each one option or several with commas; or NULL. */
int nfs_options_parse(const struct json *list, struct nfs_options *ret_options,
                      struct err *err) MUST_CHECK;
void nfs_options_format(const struct nfs_options *o, enum nfs_version version,
                        const struct net_addr *server, bool no_lock,
                        char ret_text[NFS_KERNEL_OPTIONS_BYTES]);
const char *nfs_version_text(enum nfs_version version);
/* After a mount of *version has failed with this errno: advances to the next one worth trying. */
bool nfs_version_next(const struct nfs_options *o, int error, enum nfs_version *version);

#endif
