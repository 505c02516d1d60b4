/* A machine with two slots on a disk that forgets, its boot loader, and releases for it. */
#ifndef TESTS_UNIT_SLOTS_MACHINE_H
#define TESTS_UNIT_SLOTS_MACHINE_H

#include "machine/boot_slots/slots.h"
#include "tests/unit/controlplane/store/sim_disk.h"

#define FLASHED "0.2.0-dev.1000.g01234567"

struct machine {
    struct sim_disk *sim; /* the volumes "a" and "b", and the files of the system directory */
    struct disk disk;
    struct arena arena;
    struct slots slots;
    char running[VERSION_TEXT_BYTES], system_name[RELEASE_SYSTEM_NAME_BYTES], boot_id[16];
    int boots, split_boots;
    bool read_only_firmware;
};

/* Flashed with FLASHED, and running it. A volume has no room for two kernel images. */
void machine_init(struct machine *m, uint64_t seed);
/* After machine_init: both slots are on the first volume. */
void machine_share_volume(struct machine *m);
/* After machine_init: later kernel images of slot a must be split. */
void machine_fill_esp(struct machine *m);
void machine_done(struct machine *m);
/* Loses what was not flushed and boots as systemd-boot does. Fails the test unless the release
 * that it starts is complete and keelson.yaml is intact. */
void machine_boot(struct machine *m);
/* Begins an operation: reads and settles the slots. */
int machine_open(struct machine *m, struct err *err);

struct test_release {
    struct sim_disk *sim;
    struct disk files;
    struct release_manifest manifest;
    struct slots_release request;
};

void test_release_init(struct test_release *r, const char *version);
void test_release_sign(struct test_release *r); /* again, after a change of r->manifest */
void test_release_done(struct test_release *r);
void test_file_put(const struct disk *dir, const char *name, struct str content);

#endif
