/*
 * An EFI driver that counts a trial boot on U-Boot, which cannot rename a file before version
 * 2025.07. systemd-boot runs it before it lists the kernel images. It takes the try from the name
 * of the image on trial, and selects that image with a variable that the next reset clears.
 */
#include "image/boot/efi/efi.h"
#include "image/media/rpi4/spend_try.h"

enum { MESSAGE_US = 10 * 1000 * 1000 };

static const struct efi_guid loaded_image_protocol = EFI_LOADED_IMAGE_PROTOCOL;
static const struct efi_guid block_io_protocol = {
    0x964e5b21, 0x6459, 0x11d2, {0x8e, 0x39, 0x00, 0xa0, 0xc9, 0x69, 0x72, 0x3b}};
static const struct efi_guid loader_vendor = {
    0x4a67b082, 0x0a4c, 0x41cf, {0xb6, 0xc7, 0x44, 0x0b, 0x29, 0xbb, 0x8c, 0x4f}};

/* Other firmware renames files, and caches directories. */
static bool is_u_boot(const uint16_t *vendor)
{
    for (const char *c = "Das U-Boot"; *c; c++)
        if (*vendor++ != *c)
            return false;
    return true;
}

static bool transfer(const struct spend_volume *volume, uint64_t sector, bool write)
{
    struct efi_block_io *io = volume->ctx;
    if (!write)
        return !io->read(io, *io->media_id, sector, SPEND_SECTOR_BYTES, volume->bytes);
    return !io->write(io, *io->media_id, sector, SPEND_SECTOR_BYTES, volume->bytes) &&
           !io->flush(io);
}

static bool set_variable(const struct efi_system *system, const uint16_t *name,
                         const uint16_t *text)
{
    size_t n = 0;
    while (text[n])
        n++;
    return !system->runtime->set_variable(name, &loader_vendor, EFI_VARIABLE_VOLATILE,
                                          (n + 1) * sizeof *text, text);
}

static bool count_boot(void *self, const struct efi_system *system)
{
    _Alignas(SPEND_SECTOR_BYTES) uint8_t bytes[SPEND_SECTOR_BYTES];
    uint16_t entry[SPEND_NAME_UNITS];
    struct spend_volume volume = {.transfer = transfer, .bytes = bytes};
    struct efi_loaded_image *own;
    if (system->boot->handle_protocol(self, &loaded_image_protocol, &own) ||
        system->boot->handle_protocol(own->device, &block_io_protocol, &volume.ctx))
        return false;
    const enum spend_result result = spend_try(&volume, entry);
    if (result != SPEND_DONE)
        return result == SPEND_NOTHING;
    system->console->print(system->console, u"Keelson: this trial boot is counted. "
                                            u"A failure to rename its file is harmless.\r\n");
    /* PID 1 arms its watchdogs early if the second one exists. */
    return set_variable(system, u"LoaderEntryOneShot", entry) &&
           set_variable(system, u"LoaderBootCountPath", entry);
}

efi_status efi_main(void *self, const struct efi_system *system);

efi_status efi_main(void *self, const struct efi_system *system)
{
    if (is_u_boot(system->vendor) && !count_boot(self, system)) {
        system->console->print(system->console,
                               u"Keelson: cannot count boots on KEELSON-ESP: check the disk.\r\n"
                               u"If a new release fails, hold Space and choose the old one.\r\n");
        system->boot->stall(MESSAGE_US);
    }
    return EFI_ABORTED; /* unloads the driver, and systemd-boot reports nothing */
}
