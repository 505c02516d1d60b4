/*
 * What a remembered browser sends, and what is stored about it: a key, a signature and a record,
 * separated by newlines. Any bytes are read within bounds, and open no record.
 */
#include "controlplane/api/auth/console_browsers.h"
#include "controlplane/api/auth/console_record.h"
#include "controlplane/store/replace.h"
#include "tests/unit/controlplane/store/sim_disk.c"
#include "tests/unit/controlplane/store/sim_node.c"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { NOW_S = 1800000000 };

static void visit(void *ctx, const struct console_browser *browser)
{
    (void)ctx;
    ASSERT(browser->label && browser->expires_s > NOW_S);
}

static void read_record(struct store *store, struct str bytes)
{
    const struct console_record next = {
        .pool = CONSOLE_POOL_CERTIFICATE_BROWSERS, .user = "jane", .holder = "jane"};
    CLEANUP_ARENA struct arena a = {0};
    struct store_op put = {.value = bytes};
    struct console_room room;
    struct json *content;
    arena_init(&a, 1 << 26);
    ASSERT(console_record_key(&a, STR("secret"), &put.key) == 0);
    if (replace_apply_offline(store, &put, 1) < 0)
        return;
    const struct store_value *v = store_get(store, put.key);
    ASSERT(v);
    if (console_record_is_live(v, NOW_S))
        ASSERT(console_record_open(&a, STR("secret"), v, &content) < 0);
    const int rc = console_record_each_browser(store, NOW_S, visit, NULL);
    ASSERT(rc == 0 || rc == -E_NOMEM);
    ASSERT(console_record_find_room(store, &next, &room) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str rest = str_make((const char *)data, size), key, signature;
    struct sim_node node;
    if (!str_split(&rest, '\n', &key) || !str_split(&rest, '\n', &signature))
        return 0;
    if (console_browser_verify(key, STR("code"), signature) == 0)
        ASSERT(console_browser_verify(key, STR("another code"), signature) < 0);
    if (!rest.n)
        return 0;
    struct sim_disk *disk = sim_disk_new(1);
    node_init(&node);
    ASSERT(node_open(&node, sim_disk_port(disk)) == 0);
    read_record(node.store, rest);
    node_done(&node);
    sim_disk_free(disk);
    return 0;
}
