/* See migration_files.h. */
#include "machine/install/migration_files.h"

#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "lib/release/version.h"
#include "machine/install/efi_image.h"

const char *migration_file_name(enum migration_file file)
{
    static const char *const names[MIGRATION_FILE__COUNT] = {
        [MIGRATION_SUMS] = "SHA256SUMS",      [MIGRATION_LOADER] = "loader.efi",
        [MIGRATION_KERNEL] = "keelson.efi",   [MIGRATION_SYSTEM] = "system.img",
        [MIGRATION_VERITY] = "system.verity",
    };
    return names[file];
}

static int check_digest(const struct migration_files *files, enum migration_file file,
                        struct err *err)
{
    uint8_t digest[SHA256_BYTES];
    char hex[2 * SHA256_BYTES + 1], line[sizeof hex + 32];
    sha256_of(files->content[file], digest);
    hex_encode(hex, digest, sizeof digest);
    STR_MUST_FORMAT(line, sizeof line, "%s  %s\n", hex, migration_file_name(file));
    if (files->content[file].n && str_find(files->content[MIGRATION_SUMS], str_of(line)) >= 0)
        return 0;
    return err_set(err, E_CORRUPT,
                   "%s does not match SHA256SUMS: it is truncated or damaged. Copy it again, or "
                   "run image/mkmigration again",
                   migration_file_name(file));
}

static int parse_program(const struct migration_files *files, enum migration_file file,
                         struct efi_image *ret_image, struct err *err)
{
    int rc = efi_image_parse(files->content[file], ret_image, err);
    if (rc == 0 && ret_image->is_keelson != (file == MIGRATION_KERNEL))
        rc = err_set(err, E_INVALID, "it is not %s",
                     file == MIGRATION_KERNEL ? "a kernel image of Keelson" : "a boot loader");
    return rc < 0 ? err_wrap(err, rc, "%s", migration_file_name(file)) : 0;
}

int migration_files_verify(struct migration_files *files, struct err *err)
{
    struct efi_image loader, kernel;
    struct release_version version;
    uint8_t hash[MIGRATION_SYSTEM_NAME / 2];
    struct str verity = files->content[MIGRATION_VERITY];
    int rc = 0;
    for (int file = MIGRATION_SUMS + 1; file < MIGRATION_FILE__COUNT && rc == 0; file++)
        rc = check_digest(files, (enum migration_file)file, err);
    if (rc < 0 || (rc = parse_program(files, MIGRATION_LOADER, &loader, err)) < 0 ||
        (rc = parse_program(files, MIGRATION_KERNEL, &kernel, err)) < 0)
        return rc;
    if ((rc = release_version_parse(kernel.version, &version, err)) < 0)
        return err_wrap(err, rc, "the version of keelson.efi");
    if (verity.n < MIGRATION_SYSTEM_NAME ||
        hex_decode(hash, sizeof hash, str_make(verity.p, MIGRATION_SYSTEM_NAME)) < 0)
        return err_set(err, E_SYNTAX, "system.verity does not begin with a root hash");
    hex_encode(files->system_name, hash, sizeof hash);
    if (!str_copy(files->version, sizeof files->version, kernel.version))
        return err_set(err, E_SYNTAX, "the kernel image's version is too long");
    files->is_signed = loader.is_signed && kernel.is_signed;
    return 0;
}
