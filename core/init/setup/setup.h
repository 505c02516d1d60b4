/*
 * The role `setup`: one-shot children of init, one for each step that may block, fail or hang:
 *
 *   config-file              parses the keelson.yaml handed over, without any rights
 *   config-esp               reads keelson.yaml from the ESP, and goes on as above
 *   config-stored DATA       puts the imported secrets and the stored layers over the sources handed over (config/config_sources.h)
 *   config-revert REASON     parses the sources handed over again, after a trial has failed
 *   disk-key, raise-format   see setup_state.h
 *   deliver PATH             writes the file handed over to PATH, mode 0600, atomically
 *   deliver-esp              the same as admin.kubeconfig on the ESP
 *   recovery-done            removes recovery.pub from the ESP
 *   open-esp FILE            answers with a descriptor of that file of the ESP
 *   restore-keys DATA        the backup handed over (with its passphrase, a second file) gives a data
 *   restore-store DATA       directory without a store what the roles keys and control begin with
 *   disk [NAME [trial]]      finds the boot disk and extends its partitions; STEP: its attributes;
 *                            E_AGAIN: this boot is a trial
 *   state DIRECTORY [checked]  mounts and grows the state partition; E_CORRUPT: it needs `check`;
 *                            STEP: this boot is a trial
 *   check                    runs e2fsck on it; STEP: something was repaired
 *   reset DIRECTORY [keep-configuration]   erases the state partition and the ESP
 *   mark-in-use              records in the partition table that this node is part of a cluster
 *   boot-partition           creates the second boot partition
 *   install-*, nocloud-*     see setup_install.h, setup_install_config.h and setup_nocloud.h
 *   nics, pod-modules        load the drivers of PCI NICs, and the modules that every pod needs
 *   system [DIRECTORY]       mounts the system image from there, and makes the root read-only
 *   modules                  loads the drivers of all devices; STEP: those that are left without
 *   links                    updates /dev/disk and /dev/serial
 *   host STATE NAME [DHCP-NAME]   see setup_host.h
 *   seed DIRECTORY           feeds the saved random seed to the kernel and saves the next one
 *   trial-watchdog           loads the software watchdog, and has kernel panics recorded
 *   trial-begin DIRECTORY    records that a trial has started; STEP: its seconds, or 0 if it is none
 *   config-salvage           parses the valid parts of the invalid keelson.yaml handed over (rescue/salvage.h)
 *   panic-log DIRECTORY      moves a kernel panic from pstore to the log there, and has the next one recorded
 *   operation NAME ...       a privileged operation: see init/operations/operations.h
 *
 * Each answers one MSG_DONE and ends.
 */
#ifndef INIT_SETUP_SETUP_H
#define INIT_SETUP_SETUP_H

#include "link/start_msg.h"

int setup_main(int argc, char **argv);

struct setup {
    int argc;
    char **argv;             /* argv[0]: the step */
    int fd, secret_fd;       /* what was handed over, or -1 */
    /* The disk key, or -1. From SECRET_FILE_FORMAT on, it is installed for the files of `setup`. */
    int key_fd;
    uint32_t stored_format;  /* the node's, if anything was handed over */
    struct imsg_out *result; /* fields and descriptors of the answer, added by the step */
};

#endif
