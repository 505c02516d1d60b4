/* The files of a NoCloud volume, separated by form feeds; and a keelson.yaml to install. */
#include "lib/base/assert.h"
#include "machine/config/config.h"
#include "machine/install/installed_config.h"
#include "machine/install/nocloud.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct config c;
    CLEANUP_BUF struct buf config, notes;
    struct str files[NOCLOUD_FILE__COUNT] = {0}, rest = str_make(data, size);
    struct err err = {0};
    buf_init(&config, CONFIG_FILE_MOST);
    buf_init(&notes, 4096);
    nocloud_volume_type(rest);
    for (int i = 0; i < NOCLOUD_FILE__COUNT && str_split(&rest, '\f', &files[i]); i++)
        continue;
    ASSERT(nocloud_convert(files, &config, &notes, &err) == 0 || err.code);
    for (size_t i = 0; i < buf_len(&notes); i++)
        ASSERT(notes.data[i] == '\n' || (notes.data[i] >= ' ' && notes.data[i] <= '~'));
    buf_clear(&config);
    if (files[0].n && config_parse("", files[0], &c, NULL) == 0 && c.install[0] &&
        installed_config(files[0], &config, NULL) == 0)
        ASSERT(config_parse("", buf_str(&config), &c, NULL) == 0 && !c.install[0]);
    return 0;
}
