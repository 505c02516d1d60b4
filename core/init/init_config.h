/* PID 1: reads keelson.yaml from the ESP and applies it. */
#ifndef INIT_INIT_CONFIG_H
#define INIT_INIT_CONFIG_H

#include "loop/loop.h"

struct init;

struct init_config {
    struct loop_timer retry;
};

/* Meets NEED_CONFIG once the file is valid; an invalid one is read again every 5 s. */
void init_config_start(struct init *i);

#endif
