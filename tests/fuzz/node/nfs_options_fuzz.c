/* The bytes as one entry of a PersistentVolume's mountOptions. */
#include "lib/base/assert.h"
#include "node/kubelet/volumes/nfs_options.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
    static const struct net_addr server = {.family = 6, .ip = {0xfd}};
    CLEANUP_ARENA struct arena a;
    char text[NFS_KERNEL_OPTIONS_BYTES];
    struct nfs_options o;
    arena_init(&a, 1 << 24);
    struct json *list = json_new(&a, JSON_ARRAY);
    json_append(&a, list, json_new_str(&a, str_make(p, n)));
    if (nfs_options_parse(list, &o, NULL) < 0)
        return 0;
    nfs_options_format(&o, o.first, &server, true, text);
    ASSERT(o.first <= o.last && o.probe_port && str_ends(str_of(text), STR(",nolock")));
    ASSERT(!strstr(o.passed, ",addr=") && !strstr(o.passed, ",vers="));
    return 0;
}
