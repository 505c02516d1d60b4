/* See role_rights.h. User IDs own files on disk, so they never change. */
#include "lib/ipc/role_rights.h"

#include "lib/base/assert.h"
#include "lib/port/ingress_identity.h"

enum { UID_FIRST = 2000000000 }; /* far from what images use; see kernel-glue/abi/own_users.h */
/* linux/capability.h */
enum {
    CHOWN = 1 << 0,
    DAC_OVERRIDE = 1 << 1,
    DAC_READ_SEARCH = 1 << 2,
    FOWNER = 1 << 3,
    FSETID = 1 << 4,
    NET_ADMIN = 1 << 12,
    NET_RAW = 1 << 13,
    SYS_ADMIN = 1 << 21,
    MKNOD = 1 << 27,
};
#define SETFCAP (UINT64_C(1) << 31)

/* It listens on loopback for the reverse tunnels. */
#define FRONT(number) \
    {.uid = UID_FIRST + (number), .syscalls = SYSCALLS_SERVER | SYSCALLS_CONNECT | SYSCALLS_LISTEN}

static const struct confine rights[ROLE__COUNT] = {
    [ROLE_LOG] = {.syscalls = SYSCALLS_FILES},
    [ROLE_KEYS] = {.uid = UID_FIRST + 1,
                   .syscalls = SYSCALLS_FILES | SYSCALLS_THREADS | SYSCALLS_MEMFD,
                   .secret = true},
    [ROLE_CONTROL] = {.uid = UID_FIRST + 2,
                      .syscalls = SYSCALLS_FILES | SYSCALLS_THREADS | SYSCALLS_SYSINFO |
                                  SYSCALLS_SERVER | SYSCALLS_CONNECT | SYSCALLS_UDP |
                                  SYSCALLS_NETLINK | SYSCALLS_MEMFD,
                      .paths = PATHS_CA_BUNDLE | PATHS_RESOLVER | PATHS_TIME_ZONES},
    [ROLE_FRONT] = FRONT(3),
    [ROLE_FRONT2] = FRONT(8),
    [ROLE_FRONT3] = FRONT(9),
    [ROLE_FRONT4] = FRONT(10),
    [ROLE_NODE] = {.uid = UID_FIRST + 4,
                   .syscalls = SYSCALLS_FILES | SYSCALLS_THREADS | SYSCALLS_MEMFD |
                               SYSCALLS_SYSINFO | SYSCALLS_SERVER | SYSCALLS_CONNECT |
                               SYSCALLS_LISTEN | SYSCALLS_UDP | SYSCALLS_NETLINK,
                   .paths = PATHS_MACHINE | PATHS_RESOLVER},
    [ROLE_DNS] = {.uid = UID_FIRST + 5,
                  .syscalls = SYSCALLS_FILES | SYSCALLS_SERVER | SYSCALLS_CONNECT | SYSCALLS_UDP |
                              SYSCALLS_LISTEN | SYSCALLS_NETLINK,
                  .paths = PATHS_CA_BUNDLE},
    [ROLE_LEASE] = {.uid = UID_FIRST + 6,
                    .capabilities = NET_ADMIN | NET_RAW,
                    .syscalls = SYSCALLS_FILES | SYSCALLS_SOCKET_IO | SYSCALLS_CONNECT |
                                SYSCALLS_UDP | SYSCALLS_NETLINK | SYSCALLS_PACKET |
                                SYSCALLS_ATTRIBUTES,
                    .paths = PATHS_SYSCTL | PATHS_SYSFS | PATHS_LATE_DIRECTORY},
    [ROLE_PULL] = {.uid = UID_FIRST + 7,
                   .syscalls = SYSCALLS_FILE_IO | SYSCALLS_MEMFD | SYSCALLS_SOCKET_IO |
                               SYSCALLS_CONNECT | SYSCALLS_UDP},
    [ROLE_UNPACK] = {.capabilities = CHOWN | DAC_OVERRIDE | FOWNER | FSETID | MKNOD | SETFCAP,
                     .syscalls = SYSCALLS_FILES | SYSCALLS_METADATA | SYSCALLS_MEMFD},
    [ROLE_MDNS] = {.uid = UID_FIRST + 11,
                   .syscalls = SYSCALLS_SOCKET_IO | SYSCALLS_UDP | SYSCALLS_NETLINK},
    [ROLE_VIP] = {.uid = UID_FIRST + 12,
                  .capabilities = NET_ADMIN | NET_RAW,
                  .syscalls = SYSCALLS_SOCKET_IO | SYSCALLS_NETLINK | SYSCALLS_PACKET},
    [ROLE_BGP] = {.uid = UID_FIRST + 20, .syscalls = SYSCALLS_SERVER | SYSCALLS_CONNECT},
    [ROLE_INGRESS] = {.uid = INGRESS_PROXY_UID,
                      .syscalls = SYSCALLS_OPEN | SYSCALLS_RENAME | SYSCALLS_SERVER |
                                  SYSCALLS_CONNECT | SYSCALLS_UDP,
                      .paths = PATHS_CA_BUNDLE,
                      .secret = true},
    [ROLE_TUNNEL] = {.uid = UID_FIRST + 31, .syscalls = SYSCALLS_SOCKET_IO},
    [ROLE_RESCUE] = {.uid = UID_FIRST + 40,
                     .syscalls = SYSCALLS_PIPE | SYSCALLS_MEMFD | SYSCALLS_SERVER,
                     .secret = true},
    [ROLE_INSTALLER] = {.uid = UID_FIRST + 41,
                        .syscalls = SYSCALLS_MEMFD | SYSCALLS_OPEN | SYSCALLS_SERVER |
                                    SYSCALLS_CONNECT | SYSCALLS_UDP,
                        .paths = PATHS_CA_BUNDLE | PATHS_RESOLVER,
                        .secret = true},
};

const struct confine setup_parser_rights = {
    .uid = UID_FIRST + 99, .syscalls = SYSCALLS_MEMFD, .secret = true};
const struct confine setup_reader_rights = {
    .uid = UID_FIRST + 98, .syscalls = SYSCALLS_MEMFD, .secret = true};
const struct confine setup_download_rights = {.uid = UID_FIRST + 96,
                                              .syscalls = SYSCALLS_MEMFD | SYSCALLS_SOCKET_IO |
                                                          SYSCALLS_CONNECT | SYSCALLS_UDP,
                                              .secret = true};
const struct confine setup_file_reader_rights = {.capabilities = DAC_READ_SEARCH,
                                                 .syscalls = SYSCALLS_OPEN | SYSCALLS_ATTRIBUTES |
                                                             SYSCALLS_MEMFD,
                                                 .secret = true};
const struct confine setup_file_remover_rights = {.capabilities = DAC_OVERRIDE | FOWNER,
                                                  .syscalls = SYSCALLS_FILES | SYSCALLS_MEMFD};
const struct confine setup_attribute_rights = {
    .capabilities = CHOWN | DAC_OVERRIDE | FOWNER | SYS_ADMIN,
    .syscalls = SYSCALLS_OPEN | SYSCALLS_RENAME | SYSCALLS_METADATA | SYSCALLS_LINK_XATTRS,
    .secret = true};

struct confine setup_restore_rights(enum role_id id)
{
    return (struct confine){
        .uid = role_rights(id)->uid, .syscalls = SYSCALLS_FILES | SYSCALLS_THREADS, .secret = true};
}

const struct confine *role_rights(enum role_id id)
{
    ASSERT(id > ROLE_NONE && id < ROLE__COUNT);
    return id == ROLE_INIT || id == ROLE_SETUP || id == ROLE_RUNTIME ? NULL : &rights[id];
}
