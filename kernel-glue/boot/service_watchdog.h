/* The watchdog of a systemd service that has WatchdogSec. See sd_notify(3). */
#ifndef KERNEL_GLUE_BOOT_SERVICE_WATCHDOG_H
#define KERNEL_GLUE_BOOT_SERVICE_WATCHDOG_H

/* Does nothing unless the environment asks for it. Never blocks; a failure is logged. */
void service_watchdog_feed(void);

#endif
