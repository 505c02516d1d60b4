/* The version of this build, from image/version. Only version.c is compiled when it changes. */
#ifndef BASE_VERSION_H
#define BASE_VERSION_H

enum { VERSION_TEXT_BYTES = 64 }; /* with the terminator */

extern const char keelson_version[VERSION_TEXT_BYTES];

#endif
