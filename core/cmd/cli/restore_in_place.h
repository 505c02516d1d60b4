/* `keelson restore --in-place`. */
#ifndef CLI_RESTORE_IN_PLACE_H
#define CLI_RESTORE_IN_PLACE_H

#include "cmd/cli/args.h"

int restore_in_place_main(const struct args *a);

#endif
