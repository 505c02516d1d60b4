/* File systems that the appliance mounts as it finds them: `storage.existing_disks`. */
#ifndef PORT_EXISTING_DISK_H
#define PORT_EXISTING_DISK_H

#define EXISTING_DISKS_DIR "/state/existing" /* has the mount point NAME of each */

#endif
