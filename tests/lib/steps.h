/* Counts work exactly. The build with sanitizers counts each basic block that runs in the folders
 * that the Makefile names under COUNTED; what other code does for them shows in the bytes that are
 * allocated. */
#ifndef TESTS_LIB_STEPS_H
#define TESTS_LIB_STEPS_H

#include <stdbool.h>
#include <stddef.h>

struct steps {
    size_t blocks, bytes;
};

void steps_begin(void);
struct steps steps_taken(void); /* since then */
/* Prints both. True: at ten times the size neither count is more than half as large again. */
bool steps_alike(const char *what, struct steps small, struct steps large);

#endif
