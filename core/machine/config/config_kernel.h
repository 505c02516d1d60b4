/* The rows of `kernel:`, for the table of config_keys.c, whose macros they use. No process reads
 * them: a change runs the setup step STEP_KERNEL again. */
#ifndef CONFIG_CONFIG_KERNEL_H
#define CONFIG_CONFIG_KERNEL_H

#include "machine/config/config_keys.h"

bool config_sysctl_ok(struct str name);
bool config_module_ok(struct str name);
bool config_module_options_ok(struct str text);
bool config_offload_ok(struct str name);
const char *config_check_sysctl(struct config_value *v);
const char *config_check_blocked_modules(struct config_value *v);
const char *config_check_kernel_arguments(struct config_value *v);
/* kernel.arguments of a tree, separated by single spaces. NULL: out of memory. */
const char *config_kernel_arguments(struct arena *a, const struct json *tree);
/* Whether the difference between two trees can keep other machines from reaching this one. */
bool config_kernel_affects_network(const struct json *before, const struct json *after);

#define MODULE_NAME .ok = config_module_ok, .expected = "the name of a kernel module, like nvme_tcp"

#define KERNEL_ROWS                                                                              \
    {"kernel", .type = CONFIG_OBJECT, .check = config_check_blocked_modules},                    \
        {"kernel.arguments",                                                                     \
         .type = CONFIG_LIST,                                                                    \
         .restarts = RESTART(SETUP),                                                             \
         .check = config_check_kernel_arguments,                                                 \
         .default_text = "none",                                                                 \
         .description = "additions to the kernel's command line. A change reboots the node"},    \
        {"kernel.arguments[]", .type = CONFIG_TEXT},                                             \
        {"kernel.sysctls",                                                                       \
         .type = CONFIG_MAP,                                                                     \
         .restarts = RESTART(SETUP),                                                             \
         .ok = config_sysctl_ok,                                                                 \
         .expected = "names of sysctls, like net.core.rmem_max",                                 \
         .default_text = "none",                                                                 \
         .description = "values of sysctls by name"},                                            \
        {"kernel.sysctls.*", .type = CONFIG_ANY, .check = config_check_sysctl},                  \
        {"kernel.modules", .type = CONFIG_LIST, .restarts = RESTART(SETUP),                      \
         .default_text = "none",                                                                 \
         .description = "modules to load, in addition to those that load on demand"},            \
        {"kernel.modules[]", .type = CONFIG_TEXT, MODULE_NAME},                                  \
        {"kernel.blocked_modules", .type = CONFIG_LIST, .restarts = RESTART(SETUP),              \
         .default_text = "none", .description = "modules that the node never loads"},            \
        {"kernel.blocked_modules[]", .type = CONFIG_TEXT, MODULE_NAME},                          \
        {"kernel.module_options",    .type = CONFIG_MAP,                                         \
         .restarts = RESTART(SETUP), MODULE_NAME,                                                \
         .default_text = "none",     .description = "options by module, separated by spaces"},   \
        {"kernel.module_options.*", .type = CONFIG_TEXT, .max = 1024,                            \
         .ok = config_module_options_ok,                                                         \
         .expected = "one line of options, like \"nbds_max=4 max_part=0\""},                     \
        {"kernel.watchdog", .type = CONFIG_BOOL, .restarts = RESTART(SETUP),                     \
         .default_text = "`true`",                                                               \
         .description = "arm the hardware watchdog, which resets a machine that hangs"},         \
        {"kernel.offloads",                                                                      \
         .type = CONFIG_MAP,                                                                     \
         .restarts = RESTART(SETUP),                                                             \
         .ok = config_link_ok,                                                                   \
         .expected = "names or MAC addresses of network interfaces",                             \
         .default_text = "the driver's",                                                         \
         .description = "offloads by interface name or MAC address, named as for `ethtool -K`"}, \
        {"kernel.offloads.*", .type = CONFIG_MAP, .ok = config_offload_ok,                       \
         .expected = "offloads as for ethtool -K, like {tso: false, rx-gro-list: true}"},        \
    {                                                                                            \
        "kernel.offloads.*.*", .type = CONFIG_BOOL                                               \
    }

#endif
