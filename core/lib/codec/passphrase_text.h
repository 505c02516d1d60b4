/*
 * The one rule for passphrases of backups and disks: white space around one, and a byte order mark
 * before it, do not count. Editors, shells and YAML's block scalars add them unseen.
 *
 * A backup is still encrypted with backup.passphrase as it is written, so that earlier releases
 * open it with the same keelson.yaml. Its readers therefore try several forms of what they are
 * given. core/ui/src/model/backup-file.ts does the same.
 */
#ifndef CODEC_PASSPHRASE_TEXT_H
#define CODEC_PASSPHRASE_TEXT_H

#include "lib/base/str.h"

enum { PASSPHRASE_FORMS_MAX = 4, PASSPHRASE_MAX_BYTES = 255 };

struct str passphrase_trim(struct str text);

/* Points into the text and into itself. Wipe it after use. */
struct passphrase_forms {
    struct str at[PASSPHRASE_FORMS_MAX];
    size_t count;
    char line[PASSPHRASE_MAX_BYTES];
};

/* The distinct ones that are not empty, in this order: trimmed, without the last line's end, as
 * given, and trimmed with a line feed. If there is none, at[0] is empty. */
void passphrase_forms_init(struct passphrase_forms *forms, struct str text);

#endif
