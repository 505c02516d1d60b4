/* What drbd-utils' configure would define. The appliance has no /var/lock. */
#define DRBD_BIN_DIR    "/system/sbin"
#define DRBD_CONFIG_DIR "/etc"
#define DRBD_LIB_DIR    "/run"
#define DRBD_LOCK_DIR   "/run"
#define DRBD_RUN_DIR    "/run"

#define HAVE_CTRL_ATTR_HDRSIZE
#define HAVE_CTRL_ATTR_MCAST_GROUPS
#define HAVE_CTRL_ATTR_VERSION
#define HAVE_CTRL_CMD_DELMCAST_GRP 1
#define HAVE_GETENTROPY            1
