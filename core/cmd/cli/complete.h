/*
 * Completion for shells. The script of `keelson completion SHELL` runs
 *
 *   keelson __complete WORD... LAST
 *
 * where LAST is the word at the cursor, which may be empty. That prints a line for each candidate,
 * with a tab before its description if it has one, or the single line ":files". A cluster that
 * cannot be read within a few seconds has no candidates.
 */
#ifndef CLI_COMPLETE_H
#define CLI_COMPLETE_H

#include "lib/base/arena.h"

#define COMPLETE_COMMAND "__complete"

/* argc > 0. Returns the exit status. */
int complete_run(struct arena *arena, int argc, char **argv);

#endif
