/*
 * What the setup page takes from a client, as lines: the purpose, a code, the Host header and the
 * query of /setup/install. Then keelson.yaml, a NUL, and a backup, which is also read as its keys.
 * No code is accepted, and the disk with data is erased only if the query names it twice.
 */
#include "controlplane/api/auth/signed_code.h"
#include "controlplane/frontend/page_access.h"
#include "controlplane/keys/key_bundle.h"
#include "lib/base/assert.h"
#include "machine/config/config.h"
#include "machine/install/page/page_plan.h"

#define DISKS                                                                            \
    "[{\"path\":\"/dev/a\",\"sizeBytes\":2000000000,\"usable\":true,\"hasData\":false}," \
    "{\"path\":\"/dev/b\",\"sizeBytes\":2000000000,\"usable\":true,\"hasData\":true}]"

enum { NOW_S = 1800000000 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int read_backup(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    const struct str *backup = ctx;
    const size_t left = at < backup->n ? backup->n - at : 0;
    *ret_n = n < left ? n : left;
    if (*ret_n)
        memcpy(p, backup->p + at, *ret_n);
    return 0;
}

static struct str next(struct str *rest, char separator)
{
    struct str part;
    return str_split(rest, separator, &part) ? part : STR("");
}

static void try_code(struct arena *a, struct str code)
{
    static struct pki_ca ca;
    struct page_access access;
    struct signed_code verified;
    ASSERT(ca.key || pki_ca_make("ca", NOW_S, &ca, NULL) == 0);
    page_access_init(&access);
    ASSERT(page_access_log_in(&access, &(struct net_addr){.family = 4}, code, 0, NULL) < 0);
    ASSERT(page_access_check(&access, code, NULL) < 0);
    ASSERT(signed_code_verify(a, code, buf_str(&ca.cert_pem), NOW_S, &verified) < 0);
}

static void try_install(struct arena *a, struct page_plan *plan, struct str query)
{
    CLEANUP_BUF struct buf config, install;
    struct err err = {0};
    struct json *disks;
    buf_init(&config, CONFIG_FILE_MOST);
    buf_init(&install, CONFIG_INSTALL);
    ASSERT(json_parse(a, STR(DISKS), NULL, &disks, NULL) == 0);
    plan->downloaded[PAGE_KUBECONFIG] = plan->downloaded[PAGE_PASSPHRASE] = true;
    if (page_plan_install(plan, disks, query, &config, &install, &err) < 0)
        return;
    const bool erases = str_find(buf_str(&install), STR("\"wipe\":true")) >= 0;
    ASSERT(!erases || str_find_byte(query, '&') >= 0);
    ASSERT(erases || str_find(buf_str(&install), STR("/dev/b")) < 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct machine_net net = {.addrs = {{.family = 4, .ip = {192, 0, 2, 1}}},
                                           .addr_count = 1};
    CLEANUP_ARENA struct arena a;
    struct str rest = str_make(data, size);
    const struct backup_source backup = {read_backup, &rest, "fuzz"};
    const struct str purpose = next(&rest, '\n'), code = next(&rest, '\n');
    const struct str host = next(&rest, '\n'), query = next(&rest, '\n');
    const struct page_plan_input in = {.purpose = str_is(purpose, "join")      ? PAGE_JOIN
                                                  : str_is(purpose, "restore") ? PAGE_RESTORE
                                                                               : PAGE_CREATE,
                                       .config = next(&rest, 0),
                                       .host = host,
                                       .net = &net,
                                       .port = 6443,
                                       .backup = &backup,
                                       .now_s = NOW_S,
                                       .client_now_s = NOW_S};
    struct page_plan plan = {0};
    struct pki_ca ca = {0};
    struct err err = {0};
    arena_init(&a, 16 << 20);
    try_code(&a, code);
    if (key_bundle_ca(rest, &ca, &err) == 0)
        pki_ca_done(&ca);
    if (page_plan_make(&plan, &in, &err) == 0)
        try_install(&a, &plan, query);
    page_plan_done(&plan);
    return 0;
}
