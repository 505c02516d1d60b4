/* The names under which the appliance's kernel runs this program. */
#ifndef INIT_KERNEL_ENTRY_H
#define INIT_KERNEL_ENTRY_H

/* Acts as /init, /sbin/poweroff or /sbin/reboot. Returns only if the process is none of them. */
void kernel_entry_run(int argc, char **argv);

#endif
