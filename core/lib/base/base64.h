/* More of base64; str.h declares the encoders and decoders. */
#ifndef BASE_BASE64_H
#define BASE_BASE64_H

#include "lib/base/str.h"

size_t base64_decoded_size(struct str text); /* exact for valid text */

#endif
