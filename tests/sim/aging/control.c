/* The role control as it is, but for the disk thread of its store, and without the backups, whose
 * thread would not follow the simulated clock. */
#include "aging.h"
#define store_open    aging_store_open
#define backups_start aging_backups_start
#include "main/control/control.c"

void aging_backups_start(struct backups *b, const struct backups_options *o)
{
    (void)b;
    (void)o;
}
