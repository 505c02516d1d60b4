/* The owner's work with the pods, claims and Backups of the cluster on CONTROL and WORKER. */
#ifndef TESTS_SIM_RESTORES_APPS_H
#define TESTS_SIM_RESTORES_APPS_H

#include "tests/sim/restores/site.h"

#define BACKUPS  MACHINE_API "/backups/"
#define RESTORES MACHINE_API "/namespaces/default/volumerestores/"

#define PRIMARY (site_cluster_on(CONTROL))

void app_create(int app); /* with empty volumes, on its node */
void app_start(int app);
/* NULL if so. After the restore of a file, a worker runs its former pod until it reconnects. */
const char *app_runs_current_pod(int app);
void app_stop(int app);
void app_delete(int app);              /* with its claims and VolumeRestores */
void app_adopt_claim(struct claim *c); /* that a command has created */
void app_delete_restore(const struct claim *c);
void app_toggle_selection(void);

void backup_schedule_two(void); /* two, which are sometimes due in the same second */
struct backup *backup_run_once(void);
struct backup *backup_draw(bool scheduled);
void backup_await_volumes(const struct backup *b); /* of its next run, or its only one */

/* The next file of that Backup that has the objects as they are now. */
const struct file *files_download(const struct backup *b);
const struct file *files_draw(void); /* NULL: none has the present volumes */

#endif
