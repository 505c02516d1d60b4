/* The release that `keelson migrate` installs, as the files that image/mkmigration collects. */
#ifndef INSTALL_MIGRATION_FILES_H
#define INSTALL_MIGRATION_FILES_H

#include "lib/base/str.h"
#include "lib/base/version.h"

enum migration_file {
    MIGRATION_SUMS, /* of the others, as sha256sum writes them */
    MIGRATION_LOADER,
    MIGRATION_KERNEL,
    MIGRATION_SYSTEM,
    MIGRATION_VERITY,
    MIGRATION_FILE__COUNT
};

enum { MIGRATION_FILE_MAX_BYTES = 64 << 20, MIGRATION_SYSTEM_NAME = 16 };

struct migration_files {
    struct str content[MIGRATION_FILE__COUNT]; /* the caller's */
    /* Set by migration_files_verify. */
    char version[VERSION_TEXT_BYTES];
    char system_name[MIGRATION_SYSTEM_NAME + 1];
    bool is_signed; /* both programs, for Secure Boot */
};

const char *migration_file_name(enum migration_file file);
/* Checks the digests, and that each file is what its name says. */
int migration_files_verify(struct migration_files *files, struct err *err) MUST_CHECK;

#endif
