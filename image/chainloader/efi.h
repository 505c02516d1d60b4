/* What the chainloader uses of UEFI 2.10, chapters 4, 7 to 10, 12 and 13. It is compiled with the
 * firmware's calling convention. */
#ifndef IMAGE_CHAINLOADER_EFI_H
#define IMAGE_CHAINLOADER_EFI_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef uint64_t efi_status; /* 0: success */

enum { EFI_LOADER_DATA = 2, EFI_BY_PROTOCOL = 2, EFI_READ = 1, EFI_RESET_COLD = 0 };
enum { EFI_PATH_END = 0x7f, EFI_PATH_HEADER_BYTES = 4 };

struct efi_guid {
    _Alignas(8) uint32_t a;
    uint16_t b, c;
    uint8_t d[8];
};

struct efi_file {
    uint64_t revision;
    efi_status (*open)(struct efi_file *, struct efi_file **ret_file, const uint16_t *path,
                       uint64_t mode, uint64_t attributes);
    efi_status (*close)(struct efi_file *);
    void *remove;
    efi_status (*read)(struct efi_file *, size_t *size, void *p);
    void *write;
    efi_status (*get_position)(struct efi_file *, uint64_t *ret_position);
    efi_status (*set_position)(struct efi_file *, uint64_t position); /* UINT64_MAX: the end */
};

struct efi_file_system {
    uint64_t revision;
    efi_status (*open_volume)(struct efi_file_system *, struct efi_file **ret_root);
};

struct efi_loaded_image {
    uint32_t revision;
    void *parent, *system, *device, *file_path, *reserved;
    uint32_t options_bytes;
    void *options;
};

struct efi_console {
    void *reset;
    efi_status (*print)(struct efi_console *, const uint16_t *text);
};

struct efi_boot_services {
    uint64_t header[3];
    void *unused_1[5];
    efi_status (*allocate_pool)(int type, size_t size, void *ret_pointer);
    efi_status (*free_pool)(void *p);
    void *unused_2[9];
    efi_status (*handle_protocol)(void *handle, const struct efi_guid *, void *ret_pointer);
    void *unused_3[5];
    efi_status (*load_image)(bool boot_policy, void *parent, const uint8_t *device_path, void *p,
                             size_t size, void **ret_image);
    efi_status (*start_image)(void *image, size_t *ret_size, uint16_t **ret_data);
    void *unused_4[4];
    efi_status (*stall)(size_t us);
    void *unused_5;
    efi_status (*connect_controller)(void *handle, void *drivers, void *path, bool recursive);
    void *unused_6[5];
    efi_status (*locate_handle_buffer)(int type, const struct efi_guid *, void *key,
                                       size_t *ret_count, void ***ret_handles);
};

struct efi_runtime_services {
    uint64_t header[3];
    void *unused[10];
    void (*reset_system)(int type, efi_status status, size_t size, void *data);
};

struct efi_system {
    uint64_t header[3];
    void *unused_1[5];
    struct efi_console *console;
    void *unused_2[2];
    const struct efi_runtime_services *runtime;
    const struct efi_boot_services *boot;
};

#endif
