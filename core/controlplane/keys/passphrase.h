/* Random secrets that a person can read and type. */
#ifndef KEYS_PASSPHRASE_H
#define KEYS_PASSPHRASE_H

#include <stddef.h>

#define PASSPHRASE_FILE "recovery-passphrase.txt"

/* A group has 25 bits. Its bytes include the hyphen or the terminator that follows it. */
enum { PASSPHRASE_GROUP_BYTES = 6, PASSPHRASE_RECOVERY_GROUPS = 6 };

/* Lower-case letters and digits, without those that are easily confused. */
void passphrase_generate(char *ret_text, size_t groups);

#endif
