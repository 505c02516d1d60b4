/* See efi_image.h. */
#include "machine/install/efi_image.h"

#include "lib/base/arch.h"
#include "lib/codec/little_endian.h"

enum { HEADER_OFFSET_AT = 0x3c };
enum { /* offsets from the PE signature */
       MACHINE_AT = 4,
       SECTION_COUNT_AT = 6,
       OPTIONAL_SIZE_AT = 20,
       OPTIONAL_AT = 24,
       CHECKSUM_AT = OPTIONAL_AT + 64,
       CERTIFICATES_AT = OPTIONAL_AT + 144,
       CERTIFICATES_SIZE_AT = OPTIONAL_AT + 148,
       HEADER_MIN_BYTES = CERTIFICATES_SIZE_AT + 4,
};
enum { SECTION_BYTES = 40, NAME_BYTES = 8, DATA_SIZE_AT = 16, DATA_AT = 20 };

static bool has(struct str file, uint64_t at, uint64_t n)
{
    return at <= file.n && n <= file.n - at;
}

static struct str field_of(struct str rest, struct str prefix)
{
    for (struct str line; str_split(&rest, '\n', &line);)
        if (str_starts(line, prefix))
            return str_make(line.p + prefix.n, line.n - prefix.n);
    return STR("");
}

int efi_image_parse(struct str file, struct efi_image *ret_image, struct err *err)
{
    const uint8_t *p = (const uint8_t *)file.p;
    struct str os_release = STR(""), command_line = STR("");
    bool has_kernel = false;
    uint64_t header = has(file, HEADER_OFFSET_AT, 4) ? le_get(p + HEADER_OFFSET_AT, 4) : 0;
    if (!str_starts(file, STR("MZ")) || !has(file, header, HEADER_MIN_BYTES) ||
        memcmp(p + header, "PE\0\0", 4) != 0)
        return err_set(err, E_SYNTAX, "it is not an EFI program");
    if (le_get(p + header + MACHINE_AT, 2) != ARCH_PE_MACHINE)
        return err_set(err, E_UNSUPPORTED, "it is not a program for " ARCH_NAME);
    uint64_t at = header + OPTIONAL_AT + le_get(p + header + OPTIONAL_SIZE_AT, 2);
    for (uint64_t left = le_get(p + header + SECTION_COUNT_AT, 2); left; left--) {
        if (!has(file, at, SECTION_BYTES) ||
            !has(file, le_get(p + at + DATA_AT, 4), le_get(p + at + DATA_SIZE_AT, 4)))
            return err_set(err, E_SYNTAX, "it is truncated");
        struct str name = str_make(p + at, strnlen(file.p + at, NAME_BYTES));
        has_kernel |= str_is(name, ".linux");
        const struct str data =
            str_make(p + le_get(p + at + DATA_AT, 4), le_get(p + at + DATA_SIZE_AT, 4));
        if (str_is(name, ".osrel"))
            os_release = data;
        if (str_is(name, ".cmdline"))
            command_line = str_trim(str_make(data.p, strnlen(data.p, data.n)));
        at += SECTION_BYTES;
    }
    *ret_image = (struct efi_image){
        .is_signed = le_get(p + header + CERTIFICATES_SIZE_AT, 4) != 0,
        .is_keelson = has_kernel && str_is(field_of(os_release, STR("ID=")), "keelson"),
        .version = field_of(os_release, STR("VERSION_ID=")),
        .command_line = command_line,
    };
    return 0;
}

int efi_image_digest(struct str file, uint8_t ret_sha256[SHA256_BYTES], struct str *ret_signatures,
                     struct err *err)
{
    const uint8_t *p = (const uint8_t *)file.p;
    struct efi_image image;
    struct sha256 h;
    int rc = efi_image_parse(file, &image, err);
    if (rc < 0)
        return rc;
    uint64_t header = le_get(p + HEADER_OFFSET_AT, 4), body = header + HEADER_MIN_BYTES;
    uint64_t table_bytes = le_get(p + header + CERTIFICATES_SIZE_AT, 4);
    if (!has(file, body, table_bytes))
        return err_set(err, E_SYNTAX, "it is truncated");
    sha256_init(&h);
    sha256_update(&h, p, header + CHECKSUM_AT);
    sha256_update(&h, p + header + CHECKSUM_AT + 4, CERTIFICATES_AT - CHECKSUM_AT - 4);
    sha256_update(&h, p + body, file.n - table_bytes - body);
    sha256_final(&h, ret_sha256);
    *ret_signatures = str_make(p + file.n - table_bytes, table_bytes);
    return 0;
}
