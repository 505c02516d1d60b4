/*
 * Credentials that people copy out of text files. Windows tools begin such a file with a byte order
 * mark, which nobody sees and which is never a part of the credential.
 */
#ifndef CODEC_CREDENTIAL_TEXT_H
#define CODEC_CREDENTIAL_TEXT_H

#include "lib/base/str.h"

/* What follows UTF-8's mark, or else the whole text. The end stays, and so does a terminator. */
struct str credential_unmarked(struct str text);

/* Whether it begins with the mark of UTF-16. The message follows the name of the file or key. */
bool credential_is_utf16(struct str text);
#define CREDENTIAL_UTF16 "is encoded in UTF-16: save it as UTF-8"

#endif
