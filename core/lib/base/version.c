/* See version.h. */
#include "lib/base/version.h"

#include "keelson_version.h"

_Static_assert(sizeof KEELSON_VERSION <= VERSION_TEXT_BYTES, "VERSION is too long");

const char keelson_version[VERSION_TEXT_BYTES] = KEELSON_VERSION;
