/* See plane.h. */
#include "tests/fuzz/api/request/plane.h"

#include "controlplane/controllers/ctl.h"
#include "controlplane/scheduler/sched.h"
#include "controlplane/store/format.h"
#include "lib/base/log.h"
#include "machine/config/config_layers.h"
#include "tests/unit/controlplane/store/sim_disk.h"
#include "tests/unit/lib/codec/zone_files.h"

enum { WRITES_MAX = 100, TURNS_MAX = 10000 };
/* Leaves room for a few dozen pods. One turn of the loop could otherwise create thousands. */
enum { QUOTA_BYTES = 512 << 10 };
#define CA_PEM STR("-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n")

static void on_fatal(void *ctx, const char *message)
{
    (void)ctx;
    log_err("%s", message);
    ASSERT(!"the store keeps working");
}

static int sign(void *ctx, struct str message,
                void (*done)(void *arg, int rc, const uint8_t signature[64]), void *arg)
{
    uint8_t signature[64];
    done(arg, crypto_sign(ctx, message, signature), signature);
    return 0;
}

static int client_as(void *ctx, const char *account, struct client *ret_client)
{
    return api_account_client(ctx, account, ret_client);
}

static void start_controllers(void *ctx)
{
    static const char *const groups[] = {NULL};
    struct plane *p = ctx;
    ASSERT(api_local_client(p->api, "system:kube-controller-manager", groups, &p->manager) == 0);
    ASSERT(api_local_client(p->api, "system:kube-scheduler", groups, &p->scheduler) == 0);
    ASSERT(cache_set_new(&p->manager, &p->caches) == 0);
    const struct ctl_options ctl = {.client = &p->manager,
                                    .client_as = client_as,
                                    .ctx = p->api,
                                    .format = store_format_port(p->store),
                                    .caches = p->caches,
                                    .ca_pem = CA_PEM,
                                    .zones = test_zones,
                                    .pod_range = cluster_net_default.pods,
                                    .pod_block_bits = 24};
    const struct sched_options sched = {
        .client = &p->scheduler, .caches = p->caches, .zones = &test_zones};
    ASSERT(ctl_new(&ctl, &p->ctl, NULL) == 0);
    ASSERT(sched_new(&sched, &p->sched, NULL) == 0);
}

static void start_api(struct plane *p)
{
    struct buf pem CLEANUP_BUF;
    buf_init(&pem, 4096);
    ASSERT(crypto_key_generate(&p->key, NULL) == 0 && crypto_key_public_pem(p->key, &pem) == 0);
    const struct api_options o = {.loop = p->sim.loop,
                                  .store = p->store,
                                  .node_name = "n1",
                                  .node_addr = "10.0.0.1",
                                  .port = 6443,
                                  .ca_pem = CA_PEM,
                                  .service_account_public_pem = buf_str(&pem),
                                  .dual_stack = true,
                                  .configuration_rules = &config_rules,
                                  .zones = test_zones,
                                  .sign = sign,
                                  .ctx = p->key};
    ASSERT(api_new(&o, &p->api, NULL) == 0);
    ASSERT(api_bootstrap(p->api, start_controllers, p) == 0);
}

static void log_change(void *ctx, const struct store_event *e)
{
    const struct str key = store_value_key(e->value ? e->value : e->previous);
    (void)ctx;
    log_debug("    %s " STR_FMT, e->value ? "put" : "delete", STR_ARG(key));
}

void plane_init(struct plane *p)
{
    *p = (struct plane){.disk = sim_disk_new(1)};
    simulation_init(&p->sim);
    const struct store_options o = {.disk = sim_disk_port(p->disk),
                                    .loop = p->sim.loop,
                                    .on_fatal = on_fatal,
                                    .attach_free = api_attached_free,
                                    .packing.prefix = API_PACKED_PREFIX,
                                    .segment_bytes = 64 << 10,
                                    .quota_bytes = QUOTA_BYTES,
                                    .seed = 1,
                                    .synchronous = true};
    ASSERT(store_open(&o, &p->store, NULL) == 0 && store_format_init(p->store) == 0);
    start_api(p);
    simulation_settle(&p->sim);
    ASSERT(p->sched);
    ASSERT(store_watch_new(p->store, STR(""), store_revision(p->store), log_change, NULL,
                           &p->changes) == 0);
}

void plane_done(struct plane *p)
{
    sched_free(p->sched);
    ctl_free(p->ctl);
    cache_set_free(p->caches);
    p->scheduler.ops->close(p->scheduler.self);
    p->manager.ops->close(p->manager.self);
    api_free(p->api);
    store_close(p->store);
    crypto_key_free(p->key);
    sim_disk_free(p->disk);
    simulation_done(&p->sim);
}

bool plane_settle(struct plane *p)
{
    const int64_t start = store_revision(p->store);
    for (int turns = 0; simulation_turn(&p->sim); turns++) {
        if (store_revision(p->store) > start + WRITES_MAX)
            return false;
        ASSERT(turns < TURNS_MAX);
    }
    return true;
}
