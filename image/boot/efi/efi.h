/* What image/boot/mkefi's programs use of UEFI 2.10, chapters 4, 7 to 10, 12 and 13. They are
 * compiled with the firmware's calling convention. */
#ifndef IMAGE_EFI_EFI_H
#define IMAGE_EFI_EFI_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef uint64_t efi_status; /* 0: success */

#define EFI_ABORTED (1ULL << 63 | 21)
#define EFI_LOADED_IMAGE_PROTOCOL \
    {0x5b1b31a1, 0x9562, 0x11d2, {0x8e, 0x3f, 0x00, 0xa0, 0xc9, 0x69, 0x72, 0x3b}}

enum { EFI_LOADER_DATA = 2, EFI_BY_PROTOCOL = 2, EFI_READ = 1, EFI_RESET_COLD = 0 };
enum { EFI_PATH_END = 0x7f, EFI_PATH_HEADER_BYTES = 4 };
enum { EFI_VARIABLE_VOLATILE = 2 | 4 }; /* readable before and after ExitBootServices */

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

struct efi_block_io {
    uint64_t revision;
    const uint32_t *media_id; /* the first member of the medium's description */
    void *reset;
    efi_status (*read)(struct efi_block_io *, uint32_t media_id, uint64_t block, size_t size,
                       void *p);
    efi_status (*write)(struct efi_block_io *, uint32_t media_id, uint64_t block, size_t size,
                        const void *p);
    efi_status (*flush)(struct efi_block_io *);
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
    void *unused_1[8];
    efi_status (*set_variable)(const uint16_t *name, const struct efi_guid *, uint32_t attributes,
                               size_t size, const void *p);
    void *unused_2;
    void (*reset_system)(int type, efi_status status, size_t size, void *data);
};

struct efi_system {
    uint64_t header[3];
    const uint16_t *vendor;
    void *unused_1[4];
    struct efi_console *console;
    void *unused_2[2];
    const struct efi_runtime_services *runtime;
    const struct efi_boot_services *boot;
};

#endif
