/* The machine's database of time zones, for whoever computes with them (codec/zone.h). */
#ifndef PORT_ZONE_DIR_H
#define PORT_ZONE_DIR_H

#include "lib/codec/zone.h"

extern const struct zone_files zone_dir; /* below /usr/share/zoneinfo */
bool zone_dir_is_installed(void);

#endif
