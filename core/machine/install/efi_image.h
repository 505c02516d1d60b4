/* What migration and upgrades need to know about an EFI program (Microsoft's PE format; UAPI.5 for
 * unified kernel images). */
#ifndef INSTALL_EFI_IMAGE_H
#define INSTALL_EFI_IMAGE_H

#include "lib/base/str.h"
#include "lib/port/crypto.h"

struct efi_image {
    bool is_signed;          /* it has a certificate table, which is not verified */
    bool is_keelson;         /* a unified kernel image with ID=keelson */
    struct str version;      /* its VERSION_ID, within the file */
    struct str command_line; /* likewise */
};

/* -E_SYNTAX: not an EFI program, or truncated. -E_UNSUPPORTED: for another architecture. */
int efi_image_parse(struct str file, struct efi_image *ret_image, struct err *err) MUST_CHECK;
/* The Authenticode digest of a program without gaps between its sections, and its certificate
 * table, which may be empty. The same errors. */
int efi_image_digest(struct str file, uint8_t ret_sha256[SHA256_BYTES], struct str *ret_signatures,
                     struct err *err) MUST_CHECK;

#endif
