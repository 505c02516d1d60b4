/* `keelson restore --in-place`. */
#ifndef CLI_RESTORE_IN_PLACE_H
#define CLI_RESTORE_IN_PLACE_H

int restore_in_place_main(int argc, char **argv);

#endif
