/* Switches between stacks, on amd64. */
#ifndef TESTS_SIM_WORLD_COROUTINE_H
#define TESTS_SIM_WORLD_COROUTINE_H

/* A stack pointer for coroutine_switch, which then calls `entry`. That must not return. */
void *coroutine_frame(void *stack_top, void (*entry)(void));
/* Continues at `sp`. Returns when something switches to *ret_sp. */
void coroutine_switch(void **ret_sp, void *sp);

#endif
