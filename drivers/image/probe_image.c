/* See lib/port/probe_image.h. The archive has the format of `docker save`. */
#include "lib/port/probe_image.h"

#include "lib/base/arch.h"
#include "lib/base/buf.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/archive/tar_write.h"
#include "lib/codec/json_format.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"

extern const char shim_elf_start[], shim_elf_end[]; /* contains drivers/shim/probe.c */

enum { OVERHEAD_BYTES = 16 * 1024, CONFIG_BYTES = 256 };

static void put_file(struct buf *tar, const char *name, struct str content)
{
    const struct tar_header h = tar_file_header(name, 0755, (uint32_t)content.n, 0);
    buf_append_str(tar, str_make((const char *)&h, sizeof h));
    buf_append_str(tar, content);
    buf_append_str(tar, tar_padding(content.n));
}

int probe_image_open(int *ret_fd, struct err *err)
{
    const struct str program =
        str_make(shim_elf_start, (uintptr_t)shim_elf_end - (uintptr_t)shim_elf_start);
    struct buf layer CLEANUP_BUF, archive CLEANUP_BUF;
    uint8_t digest[SHA256_BYTES];
    char diff_id[2 * SHA256_BYTES + 1], config[CONFIG_BYTES];
    buf_init(&layer, program.n + OVERHEAD_BYTES);
    buf_init(&archive, program.n + OVERHEAD_BYTES);
    put_file(&layer, PROBE_PROGRAM, program);
    buf_append_str(&layer, tar_end_mark());
    sha256_of(buf_str(&layer), digest);
    hex_encode(diff_id, digest, sizeof digest);
    STR_MUST_FIT(json_format_fixed(config, sizeof config,
                                   "{\"architecture\":\"" ARCH_NAME
                                   "\",\"os\":\"linux\",\"config\":{},"
                                   "\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[\"sha256:%s\"]}}",
                                   diff_id));
    put_file(&archive, "layer.tar", buf_str(&layer));
    put_file(&archive, "config.json", str_of(config));
    put_file(&archive, "manifest.json",
             STR("[{\"Config\":\"config.json\",\"Layers\":[\"layer.tar\"]}]"));
    buf_append_str(&archive, tar_end_mark());
    if (layer.failed || archive.failed)
        return err_set(err, E_NOMEM, "out of memory for the probe image");
    return file_memory("the probe image", buf_str(&archive), ret_fd, err);
}
