/*
 * An EFI program that takes the place of a kernel image that is split over the ESP and KEELSON-BOOT
 * (core/machine/boot_slots/kernel_image.c). It joins the two parts in memory and has the firmware
 * start them. It does not interpret them: with Secure Boot, the firmware verifies the whole image
 * as usual.
 */
#include "image/boot/efi/efi.h"

#define HEAD u"\\EFI\\Linux\\keelson-a.head"
#define TAIL u"\\EFI\\Linux\\slot-a.tail"

enum { READ_BYTES = 1 << 20, MESSAGE_US = 10 * 1000 * 1000 };

static const struct efi_guid loaded_image_protocol = EFI_LOADED_IMAGE_PROTOCOL;
static const struct efi_guid image_path_protocol = {
    0xbc62157e, 0x3e33, 0x4fec, {0x99, 0x20, 0x2d, 0x3b, 0x36, 0xd7, 0x50, 0xdf}};
static const struct efi_guid device_path_protocol = {
    0x09576e91, 0x6d3f, 0x11d2, {0x8e, 0x39, 0x00, 0xa0, 0xc9, 0x69, 0x72, 0x3b}};
static const struct efi_guid file_system_protocol = {
    0x964e5b22, 0x6459, 0x11d2, {0x8e, 0x39, 0x00, 0xa0, 0xc9, 0x69, 0x72, 0x3b}};

struct part {
    struct efi_file *file;
    uint64_t size_bytes;
};

static bool open_part(const struct efi_boot_services *boot, void *partition, const uint16_t *path,
                      struct part *part)
{
    struct efi_file_system *volume;
    struct efi_file *root;
    if (boot->handle_protocol(partition, &file_system_protocol, &volume) ||
        volume->open_volume(volume, &root))
        return false;
    const efi_status status = root->open(root, &part->file, path, EFI_READ, 0);
    root->close(root);
    return !status && !part->file->set_position(part->file, UINT64_MAX) &&
           !part->file->get_position(part->file, &part->size_bytes) &&
           !part->file->set_position(part->file, 0);
}

/* In pieces, because some firmware fails large reads. */
static bool read_part(const struct part *part, uint8_t *to)
{
    for (size_t left = part->size_bytes, n; left; left -= n, to += n) {
        n = left < READ_BYTES ? left : READ_BYTES;
        if (part->file->read(part->file, &n, to) || !n)
            return false;
    }
    return !part->file->close(part->file);
}

/* A partition's device path is that of its disk, and one more node. */
static size_t disk_path_bytes(const uint8_t *path)
{
    size_t last = 0;
    for (size_t at = 0, n; path[at] != EFI_PATH_END; at += n) {
        n = path[at + 2] | (size_t)path[at + 3] << 8;
        if (n < EFI_PATH_HEADER_BYTES)
            return 0;
        last = at;
    }
    return last;
}

static bool on_same_disk(const struct efi_boot_services *boot, void *first, void *second)
{
    const uint8_t *a, *b;
    if (boot->handle_protocol(first, &device_path_protocol, &a) ||
        boot->handle_protocol(second, &device_path_protocol, &b))
        return false;
    size_t n = disk_path_bytes(a);
    if (n != disk_path_bytes(b))
        return false;
    while (n && a[n - 1] == b[n - 1])
        n--;
    return !n;
}

/* Another disk may hold another node's. */
static bool open_tail(const struct efi_boot_services *boot, void *esp, struct part *tail)
{
    void **handles;
    size_t count;
    if (boot->locate_handle_buffer(EFI_BY_PROTOCOL, &device_path_protocol, NULL, &count, &handles))
        return false;
    for (size_t i = 0; i < count; i++) {
        if (!on_same_disk(boot, esp, handles[i]))
            continue;
        boot->connect_controller(handles[i], NULL, NULL, false); /* Fast Boot omits this */
        if (open_part(boot, handles[i], TAIL, tail))
            return true;
    }
    return false;
}

/* Returns only after a failure, with its description. */
static const uint16_t *start_kernel(void *self, const struct efi_boot_services *boot)
{
    struct efi_loaded_image *own, *loaded;
    struct part head, tail;
    uint8_t *path, *bytes;
    void *kernel;
    if (boot->handle_protocol(self, &loaded_image_protocol, &own) ||
        boot->handle_protocol(self, &image_path_protocol, &path) ||
        !open_part(boot, own->device, HEAD, &head))
        return u"cannot open " HEAD " on KEELSON-ESP";
    if (!open_tail(boot, own->device, &tail))
        return u"cannot open " TAIL " on KEELSON-BOOT: turn off Fast Boot in the firmware";
    const size_t size = head.size_bytes + tail.size_bytes;
    if (boot->allocate_pool(EFI_LOADER_DATA, size, &bytes))
        return u"out of memory";
    if (!read_part(&head, bytes) || !read_part(&tail, bytes + head.size_bytes))
        return u"cannot read the kernel image";
    if (boot->load_image(false, self, path, bytes, size, &kernel) ||
        boot->handle_protocol(kernel, &loaded_image_protocol, &loaded))
        return u"the firmware refuses the kernel image: it is damaged, or not signed";
    boot->free_pool(bytes);
    /* From the boot menu's editor. With Secure Boot, the kernel image ignores them. */
    loaded->options = own->options;
    loaded->options_bytes = own->options_bytes;
    boot->start_image(kernel, NULL, NULL);
    return u"the kernel image has exited";
}

void efi_main(void *self, const struct efi_system *system);

/* The restart ends a trial, as after a kernel panic. */
void efi_main(void *self, const struct efi_system *system)
{
    const uint16_t *failure = start_kernel(self, system->boot);
    system->console->print(system->console, u"Keelson: slot a: ");
    system->console->print(system->console, failure);
    system->console->print(system->console, u".\r\nRestarting. Hold Space for the boot menu.\r\n");
    system->boot->stall(MESSAGE_US);
    system->runtime->reset_system(EFI_RESET_COLD, 0, 0, NULL);
}
