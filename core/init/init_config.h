/* PID 1: reads keelson.yaml from the ESP and applies it, then the stored layers. */
#ifndef INIT_INIT_CONFIG_H
#define INIT_INIT_CONFIG_H

#include "loop/loop.h"

struct init;

struct init_config {
    struct loop_timer retry;
    enum { STORED_UNREAD, STORED_LOADING, STORED_LOADED } stored;
};

/* Meets NEED_CONFIG once the file is valid; an invalid one is read again every 5 s. */
void init_config_start(struct init *i);
/* Once keelson.yaml is applied and the state is mounted. False while the stored layers are being
 * read; init_host_update is called afterwards. */
bool init_config_is_complete(struct init *i);
/* supervisor_options.reconfigured, .waiting and .restart; ctx is the struct init. */
uint32_t init_config_changed(void *ctx);
void init_config_waiting(void *ctx, const char *problem);
void init_config_restart(void *ctx);

#endif
