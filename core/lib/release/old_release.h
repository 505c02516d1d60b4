/* Recognizes the releases that know only the old forms of trials and volume jobs. */
#ifndef RELEASE_OLD_RELEASE_H
#define RELEASE_OLD_RELEASE_H

#include "lib/base/str.h"

/* Whether that version is before the first development build of 0.5.0. */
bool old_release_is_before_0_5(struct str version_text, bool if_malformed);

#endif
