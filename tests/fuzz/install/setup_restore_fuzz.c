/*
 * What the setup page reads for a restore: the input as the status of a backup's NodeMachine, and
 * as a page of a bucket's listing. The settings that it keeps are a valid configuration.
 */
#include "lib/base/assert.h"
#include "machine/config/config.h"
#include "machine/install/page/bucket_listing.h"
#include "machine/install/page/node_settings.h"

#define MACHINE                                                                         \
    "{\"addresses\":[\"192.0.2.1\"],\"disks\":[{\"path\":\"/dev/a\",\"sizeBytes\":9}]," \
    "\"interfaces\":[{\"name\":\"eth0\",\"mac\":\"52:54:00:00:00:01\",\"carrier\":true}]}"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void choose_settings(struct arena *a, struct str text, bool control_plane)
{
    static struct config config;
    struct configuration_fault fault = {0};
    struct json *status, *machine, *tree = json_new(a, JSON_OBJECT);
    ASSERT(json_parse(a, STR(MACHINE), NULL, &machine, NULL) == 0);
    if (json_parse(a, text, NULL, &status, NULL) < 0)
        return;
    const struct node_settings_input in = {status, machine, NULL, control_plane};
    const struct node_settings settings = node_settings_choose(a, &in);
    for (const struct json *v = json_first(settings.values); v; v = v->next)
        json_set_path(a, tree, v->key.p, json_clone(a, v));
    ASSERT(config_read_tree(a, tree, &config, &fault) == 0 || a->failed);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct bucket_listing listing;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, 64 << 20);
    choose_settings(&a, str_make(data, size), true);
    arena_clear(&a);
    choose_settings(&a, str_make(data, size), false);
    listing.count = listing.omitted = 0;
    bucket_listing_add_page(&listing, str_make(data, size));
    const size_t count = listing.count;
    bucket_listing_add_page(&listing, str_make(data, size));
    ASSERT(json_count(json_get(bucket_listing_describe(&listing, &a), "backups")) == count ||
           a.failed);
    return 0;
}
