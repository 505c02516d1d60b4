/* Tells a thread that it has crashed, and that it uses CPU time. Implemented by kernel-glue/abi. */
#ifndef PORT_CRASH_SIGNALS_H
#define PORT_CRASH_SIGNALS_H

#include "lib/base/err.h"

enum { CRASH_TICKS_PER_S = 4 };

/* Both run in a signal handler, on a stack of their own, so they may neither allocate nor lock. */
struct crash_callbacks {
    /* Not for a signal that was sent by kill. The process dies afterwards. */
    void (*crashed)(const char *cause);
    void (*tick)(void); /* CRASH_TICKS_PER_S times in a second of the thread's CPU time */
};

/* For the calling thread only. Once in a process, before it is confined. */
int crash_signals_install(struct crash_callbacks callbacks) MUST_CHECK;

#endif
