/* The setup step that restores the random seed and the last known time. See setup.h. */
#include <unistd.h>

#include "drivers/boot/shutdown_record.h"
#include "drivers/boot/sysfs.h"
#include "kernel-glue/boot/machine.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"
#include "machine/init/setup/setup_int.h"

enum { SEED_BYTES = 256, ARENA_BYTES = 1 << 20 };

static void record_boot(const char *directory, struct str old_seed, struct str new_seed)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, ARENA_BYTES);
    shutdown_record_running(directory, sysfs_text(&a, "/proc/sys/kernel/random", "boot_id"),
                            old_seed, new_seed);
}

/* What the last boot saved goes into the pool, and at once there is a new one for
 * the next boot, so that none is used twice. The file's time is the clock's last known value. */
int setup_seed(struct setup *s, struct err *err)
{
    char seed[SEED_BYTES];
    size_t n = 0;
    int dir_fd, rc;
    if ((rc = file_open_dir(FILE_HERE, s->in.directory, &dir_fd, err)) < 0)
        return rc;
    char old[SEED_BYTES + 1];
    if (file_read(dir_fd, "random-seed", old, sizeof old, &n, NULL) == 0 && n > 0) {
        struct err why = {0};
        if (machine_entropy_add(old, (unsigned)n, &why) < 0)
            log_warn("%s", why.text);
        step_result_put(s->result, &(struct boot_result){
                                       .seconds = (uint64_t)file_time(dir_fd, "random-seed")});
    }
    crypto_random(seed, sizeof seed);
    record_boot(s->in.directory, str_make(old, n), str_make(seed, sizeof seed));
    rc = file_write_atomic(dir_fd, "random-seed", str_make(seed, sizeof seed), 0600, err);
    file_reserve_spare(dir_fd, (uid_t)-1);
    mem_wipe(seed, sizeof seed);
    mem_wipe(old, sizeof old);
    close(dir_fd);
    return rc;
}
