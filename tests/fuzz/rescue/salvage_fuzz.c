/* Any file as keelson.yaml: what is salvaged of it is valid, and has no join token. */
#include "lib/base/assert.h"
#include "machine/config/config.h"
#include "machine/rescue/salvage.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct config config;
    CLEANUP_BUF struct buf out;
    struct err err = {0};
    buf_init(&out, CONFIG_FILE_MOST);
    if (salvage_configuration(str_make(data, size), &out) == 0)
        ASSERT(config_parse("", buf_str(&out), &config, &err) == 0 && !config.join_token[0]);
    struct str passphrase;
    if (salvage_passphrase((struct str[]){str_make(data, size)}, 1, &passphrase) == 0)
        ASSERT(passphrase.n < CONFIG_PASSPHRASE);
    return 0;
}
