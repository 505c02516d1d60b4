/*
 * PID 1 as the installer, in place of a node (setup/setup_install.h):
 *
 *   all drivers loaded --> select --> write --> boot entry --> restart the machine
 *                           |  ^ \________________^  (installed already)
 *                           +--+ refused: the console says why, and lists the disks
 *
 * An installer in memory first obtains keelson.yaml (setup/setup_install_config.h):
 *
 *   all drivers loaded --> find --> DHCP --> fetch --> select, as above
 *                           | \_________________________^  (the ISO has the file)
 *                           +--> boot entry                (a disk has Keelson on it)
 *
 * A failure to write, or to make the firmware boot the disk, stays on the console until the machine
 * is restarted.
 */
#ifndef INIT_INIT_INSTALL_H
#define INIT_INIT_INSTALL_H

#include "config/config.h"
#include "drivers/boot/block_device.h"
#include "loop/loop.h"

struct init;

struct init_install {
    char settings[CONFIG_INSTALL];
    char device[BLOCK_PATH];
    bool in_memory;
    bool keep; /* no Keelson node is overwritten, whatever the settings say */
    unsigned failed_fetches;
    struct loop_timer timer;
};

/* settings: config.install. True: the machine is an installer, and no node may start. */
bool init_install_start(struct init *i, const char *settings);
/* In place of init_config_start, if in_memory is set. */
void init_install_start_in_memory(struct init *i);

#endif
