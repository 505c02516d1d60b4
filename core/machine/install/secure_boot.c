/* See secure_boot.h. */
#include "machine/install/secure_boot.h"

#include "lib/codec/little_endian.h"
#include "machine/install/efi_image.h"

/* EFI_SIGNATURE_LIST; each entry begins with its owner's GUID. */
enum { LIST_SIZE_AT = 16, HEADER_SIZE_AT = 20, ENTRY_SIZE_AT = 24, LIST_BYTES = 28, GUID = 16 };

static bool is_listed(struct str lists, struct str digest, struct str signatures)
{
    while (lists.n >= LIST_BYTES) {
        const uint8_t *p = (const uint8_t *)lists.p;
        uint64_t size = le_get(p + LIST_SIZE_AT, 4), step = le_get(p + ENTRY_SIZE_AT, 4);
        if (size < LIST_BYTES || size > lists.n)
            return false;
        for (uint64_t at = LIST_BYTES + le_get(p + HEADER_SIZE_AT, 4);
             step >= GUID + digest.n && at + step <= size; at += step) {
            struct str entry = str_make(p + at + GUID, step - GUID);
            if (entry.n == digest.n ? str_eq(entry, digest) : str_find(signatures, entry) >= 0)
                return true;
        }
        lists = str_make(p + size, lists.n - size);
    }
    return false;
}

static int refuse(struct err *err, const char *why)
{
    return err_set(
        err, E_FORBIDDEN,
        "this machine has Secure Boot on, and the kernel image %s: sign the release with "
        "image/secure-boot and the machine's keys",
        why);
}

int secure_boot_check(struct str file, struct str db, struct str dbx, struct err *err)
{
    uint8_t sha256[SHA256_BYTES];
    struct str signatures, digest = str_make(sha256, sizeof sha256);
    int rc = efi_image_digest(file, sha256, &signatures, err);
    if (rc < 0)
        return err_wrap(err, rc, "the kernel image");
    if (signatures.n && str_find(signatures, digest) < 0)
        return refuse(err, "was changed after it was signed");
    if (is_listed(dbx, digest, signatures))
        return refuse(err, "is revoked by the firmware's dbx");
    if (is_listed(db, digest, signatures))
        return 0;
    return refuse(err, signatures.n ? "is signed by no certificate of the firmware's db"
                                    : "is not signed");
}
