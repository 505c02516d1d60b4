/* What `keelson migrate` and the installer read: an EFI program, or a whole disk. */
#include "lib/base/assert.h"
#include "machine/install/efi_image.h"
#include "machine/install/migration.h"
#include "machine/install/target.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { SECTORS = 1 << 18 };

/* Zeros follow the input. */
static int read_at(void *ctx, uint64_t at, void *p, size_t n)
{
    const struct str *input = ctx;
    memset(p, 0, n);
    if (at < input->n)
        memcpy(p, input->p + at, n < input->n - at ? n : input->n - at);
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str input = str_make(data, size);
    struct efi_image image;
    const struct gpt_disk disk = {
        .read = read_at, .ctx = &input, .sectors = SECTORS, .sector_bytes = 512};
    struct migration m = {.disk = &disk, .files = &(struct migration_files){}, .attempt = "a"};
    struct err err = {0};
    if (efi_image_parse(input, &image, NULL) == 0 && image.version.n)
        ASSERT(image.version.p > input.p && image.version.p + image.version.n <= input.p + size);
    ASSERT(migration_check(&m, &err) == 0 || err.code);
    target_inspect(&disk, &(struct installer_id){0});
    return 0;
}
