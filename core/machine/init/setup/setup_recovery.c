/* The boot partition's recovery.pub. See machine/init/recovery.h. */
#include "kernel-glue/boot/disks.h"
#include "lib/base/log.h"
#include "lib/port/credentials.h"
#include "lib/port/file.h"
#include "machine/init/recovery.h"
#include "machine/init/setup/setup_int.h"

#define ON_ESP "/esp/" RECOVERY_FILE

enum { KEY_MAX_BYTES = 8192 };

void setup_recovery_copy(void)
{
    char text[KEY_MAX_BYTES];
    struct err err = {0};
    size_t n;
    int rc = file_read(FILE_HERE, ON_ESP, text, sizeof text, &n, &err);
    if (rc == -E_NOT_FOUND)
        return;
    if (rc == 0)
        rc = file_write_atomic(FILE_HERE, RECOVERY_COPY, str_make(text, n), 0600, &err);
    if (rc < 0)
        log_err(RECOVERY_FILE " is ignored: %s", err.text);
}

int setup_recovery_done(struct setup *s, struct err *err)
{
    int rc = setup_mount_esp(false, err);
    (void)s;
    if (rc < 0)
        return rc;
    rc = file_erase(FILE_HERE, ON_ESP, err);
    const int released = disks_detach("/esp");
    return rc < 0 ? rc : released;
}
