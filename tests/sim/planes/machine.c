/*
 * A machine that runs the role control: what the role asks of its supervisor, of keys, of front and of
 * the kernel, answered by the simulation. Joining is the administrator's (planes_sim.c): a Member
 * without keys, since keys is here for every machine.
 */
#include "planes.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "backup/backups.h"
#include "etcd_store/datastore.h"
#include "join/join_member.h"
#include "keys/keys_client.h"
#include "keys/wrap_keys.h"
#include "link/role_exit.h"
#include "main/control/control_front.h"
#include "main/control/control_reach.h"
#include "port/disk_dir.h"
#include "store/peers/peer_link.h"
#include "wire/http/url_client.h"

#define EPOCH_S 1790000000ll /* when every simulation begins, by the clocks on the wall */

static struct plane *plane_of(struct role_env *env)
{
    return LIST_OF(env, struct plane, env);
}

/* ---- the clock and the network ---- */

static int64_t clock_monotonic(void *ctx)
{
    (void)ctx;
    return sim.now_ns;
}

static int64_t clock_realtime(void *ctx)
{
    struct plane *p = ctx;
    int64_t now = sim.now_ns;
    return EPOCH_S * SECOND + now + p->clock_off_ns + (now - p->clock_from_ns) / 1000 * p->clock_drift;
}

static int poll_set(void *ctx, int fd, unsigned events, void *tag)
{
    struct plane *p = ctx;
    return streams_set(p->world->streams, p->number, fd, events, tag);
}

static int poll_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    struct plane *p = ctx;
    int count = streams_ready(p->world->streams, p->number, ret_events, max);
    p->wake_ns = count ? sim.now_ns : timeout_ms < 0 ? INT64_MAX : sim.now_ns + timeout_ms * MS;
    return count;
}

static void poll_close(void *ctx)
{
    (void)ctx;
}

static const struct poll_ops clock_ops = {clock_monotonic, clock_realtime, poll_set, poll_wait, poll_close};

static struct world *running; /* for what is asked by descriptor alone */

/* ---- the supervisor (link/role_env.h) ---- */

int role_env_socket(struct role_env *env, enum role_socket which)
{
    static const char token[] = "abcdef.0123456789abcdef";
    struct plane *p = plane_of(env);
    if (which == ROLE_SOCKET_PEERS)
        return streams_listen(p->world->streams, p->number, PEERS_PORT);
    if (which == ROLE_SOCKET_DIR) {
        int dir = open("/dev/null", O_RDONLY | O_CLOEXEC);
        for (int i = 0; i < PLANES; i++) /* numbers come again once they were closed */
            p->world->planes[i].dir = p->world->planes[i].dir == dir ? -1 : p->world->planes[i].dir;
        return p->dir = dir;
    }
    int fd = which == ROLE_SOCKET_TOKEN ? memfd_create("token", MFD_CLOEXEC) : -1;
    return fd < 0 || pwrite(fd, token, sizeof token - 1, 0) < 0 ? -1 : fd;
}

int disk_dir_open(int dirfd, struct disk *ret_disk)
{
    for (int i = 0; i < running->plane_count; i++)
        if (running->planes[i].dir == dirfd) {
            *ret_disk = sim_disk_port(running->planes[i].disk);
            return 0;
        }
    return -E_NOT_FOUND;
}

void role_env_ready(struct role_env *env)
{
    trace(plane_of(env)->world, "plane %d: ready", plane_of(env)->number);
}

void role_env_status(struct role_env *env, const char *fmt, ...)
{
    trace(plane_of(env)->world, "plane %d: status: %s", plane_of(env)->number, fmt);
}

void role_env_send(struct role_env *env, const struct imsg_out *m)
{
    (void)env, (void)m;
}

void role_env_on_addrs(struct role_env *env, void (*fn)(void *ctx), void *ctx)
{
    (void)env, (void)fn, (void)ctx; /* addresses change only while a machine is off */
}

void role_env_on_message(struct role_env *env, void (*fn)(void *ctx, struct imsg_in *m), void *ctx)
{
    env->message_fn = fn;
    env->message_ctx = ctx;
}

void role_env_on_stop(struct role_env *env, void (*fn)(void *ctx), void *ctx)
{
    (void)env, (void)fn, (void)ctx; /* machines crash, nobody asks them to stop */
}

int role_env_url_client(struct role_env *env, struct url_client **ret_client, struct err *err)
{
    struct plane *p = plane_of(env);
    const struct url_client_options o = {.loop = env->loop, .net = env->net};
    int rc = p->urls ? 0 : url_client_new(&o, &p->urls, err);
    *ret_client = p->urls;
    return rc;
}

int role_env_loop(struct role_env *env, struct err *err)
{
    (void)env;
    return err_set(err, E_UNSUPPORTED, "the simulation turns the loop");
}

/* ---- keys (keys/keys_client.h) ---- */

struct keys_client {
    struct plane *plane;
    struct loop_task task;
    void (*info_fn)(void *ctx, const struct keys_info *info);
    void (*peer_fn)(void *ctx, const struct keys_identity *id);
    void *info_ctx, *peer_ctx;
    char peer_name[PEER_TLS_NAME];
    struct crypto_key *account_key; /* a new one at each start */
    struct buf account_pem;
};

static void keys_tell(void *ctx)
{
    struct keys_client *k = ctx;
    struct keys_info info = {.ca_pem = STR("-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"),
                             .service_account_public_pem = buf_str(&k->account_pem)};
    struct keys_identity id = {str_of(k->peer_name), str_of(k->peer_name), STR("the cluster's")};
    if (k->info_fn)
        k->info_fn(k->info_ctx, &info);
    if (k->peer_fn)
        k->peer_fn(k->peer_ctx, &id);
}

int keys_client_new(struct role_env *env, struct keys_client **ret_client)
{
    struct keys_client *k = calloc(1, sizeof *k);
    struct err err = {0};
    k->plane = plane_of(env);
    buf_init(&k->account_pem, 4096);
    if (crypto_key_generate(&k->account_key, &err) || crypto_key_public_pem(k->account_key, &k->account_pem))
        abort();
    loop_task_init(&k->task, keys_tell, k);
    *ret_client = k;
    return 0;
}

void keys_client_free(struct keys_client *k)
{
    if (!k)
        return;
    loop_task_cancel(&k->task);
    crypto_key_free(k->account_key);
    buf_done(&k->account_pem);
    free(k);
}

int keys_client_info(struct keys_client *k, void (*fn)(void *ctx, const struct keys_info *info), void *ctx)
{
    k->info_fn = fn;
    k->info_ctx = ctx;
    loop_defer(k->plane->loop, &k->task);
    return 0;
}

int keys_client_peer(struct keys_client *k, uint64_t member,
                     void (*fn)(void *ctx, const struct keys_identity *id), void *ctx)
{
    peer_link_name(member, k->peer_name);
    k->peer_fn = fn;
    k->peer_ctx = ctx;
    loop_defer(k->plane->loop, &k->task);
    return 0;
}

/* For requests to other API servers, of which there are none. */
int keys_client_identity(struct keys_client *k, enum keys_profile profile,
                         void (*fn)(void *ctx, const struct keys_identity *id), void *ctx)
{
    (void)k, (void)profile, (void)fn, (void)ctx;
    return 0;
}

void keys_client_set_proxy_trust(struct keys_client *k, enum keys_proxy_trust trust)
{
    (void)k, (void)trust;
}

int keys_client_sign(void *client, struct str message, void (*done)(void *arg, int rc, const uint8_t sig[64]),
                     void *arg)
{
    struct keys_client *k = client;
    uint8_t sig[64];
    int rc = crypto_sign(k->account_key, message, sig);
    done(arg, rc, rc ? NULL : sig);
    return 0;
}

void keys_client_rotate(void *client)
{
    (void)client; /* no scenario rotates keys */
}

int keys_client_grant(struct keys_client *client, const struct keys_grant *grant,
                      void (*done)(void *arg, int rc, struct str pem, struct str why), void *arg)
{
    (void)client, (void)grant, (void)done, (void)arg;
    return -E_UNSUPPORTED;
}

int keys_client_backup(void *client, void (*done)(void *arg, int rc, const struct backup_seal *seal), void *arg)
{
    (void)client, (void)done, (void)arg;
    return -E_NOT_FOUND;
}

int keys_client_hand_over(struct keys_client *client, struct str public_der,
                          void (*done)(void *arg, int rc, struct str sealed, struct str why), void *arg)
{
    (void)client, (void)public_der, (void)done, (void)arg;
    return -E_UNSUPPORTED;
}

/* keys_info has no set of CAs here, so nothing is rotated. */
int keys_client_ca_create(struct keys_client *client, struct str request,
                          void (*done)(void *arg, int rc, struct str set, struct str why), void *arg)
{
    (void)client, (void)request, (void)done, (void)arg;
    return -E_UNSUPPORTED;
}

int keys_client_ca_apply(struct keys_client *client, struct str set, struct str sealed,
                         void (*done)(void *arg, int rc, struct str public_der, struct str why), void *arg)
{
    (void)client, (void)set, (void)sealed, (void)done, (void)arg;
    return -E_UNSUPPORTED;
}

int keys_client_ca_seal(struct keys_client *client, struct str public_der,
                        void (*done)(void *arg, int rc, struct str sealed, struct str why), void *arg)
{
    (void)client, (void)public_der, (void)done, (void)arg;
    return -E_UNSUPPORTED;
}

/* Wraps by inverting. Answers at once, so that the store opens within control_new. */
int keys_client_store(struct keys_client *client, struct str packed, bool renew, int64_t made_s,
                      void (*done)(void *arg, int rc, struct str packed, struct str why), void *arg)
{
    struct seal_keys keys;
    CLEANUP_BUF struct buf answer;
    (void)client;
    buf_init(&answer, 64 * 1024);
    int rc = store_keys_unpack(packed, false, &keys);
    if (!rc && (!keys.count || renew)) {
        struct seal_key *k = &keys.keys[keys.count++];
        *k = (struct seal_key){.number = keys.count > 1 ? k[-1].number + 1 : 1, .made_s = made_s,
                               .wrapped_size = AEAD_KEY_BYTES};
        crypto_random(k->wrapped, AEAD_KEY_BYTES);
    }
    for (size_t i = 0; !rc && i < keys.count; i++)
        for (size_t b = 0; b < AEAD_KEY_BYTES; b++)
            keys.keys[i].key[b] = (uint8_t)~keys.keys[i].wrapped[b];
    if (!rc)
        store_keys_pack(&keys, true, &answer);
    done(arg, rc, buf_str(&answer), STR(""));
    return 0;
}

/* ---- an external etcd cluster (etcd_store/datastore.h): none is configured ---- */

int datastore_open(const struct datastore_options *d, struct store_options *o, struct store **ret_store, struct err *err)
{
    (void)d, (void)o, (void)ret_store;
    return err_set(err, E_UNSUPPORTED, "there is no etcd");
}

/* ---- joining (join/join_member.h) ---- */

int join_member_new(const struct join_member_options *o, struct join_member **ret_join)
{
    (void)o;
    *ret_join = NULL;
    return 0;
}

bool join_member_is_ignored(const struct start_join *join, int dir_fd, struct str ca_pem, bool alone)
{
    (void)join, (void)dir_fd, (void)ca_pem, (void)alone; /* there is no other cluster */
    return false;
}

void join_member_finish(struct join_member *j)
{
    (void)j;
}

void join_member_free(struct join_member *j)
{
    (void)j;
}

/* ---- reaching it: nobody looks for a machine that is simulated ---- */

int control_reach_new(struct role_env *env, struct control_reach **ret_reach)
{
    (void)env;
    *ret_reach = NULL;
    return 0;
}

void control_reach_free(struct control_reach *r)
{
    (void)r;
}

void control_reach_serving(struct control_reach *r, struct str ca_pem, uint64_t member)
{
    (void)r, (void)ca_pem, (void)member;
}

void control_reach_leading(struct control_reach *r, bool leading)
{
    (void)r, (void)leading;
}

/* ---- backups (backup/backups.h): nobody asks for any ---- */

int backups_open(struct loop *loop, int dir_fd, struct backups **ret_backups, struct err *err)
{
    (void)loop, (void)dir_fd, (void)err;
    *ret_backups = NULL;
    return 0;
}

const struct api_backup_files *backups_files(struct backups *b)
{
    (void)b;
    return NULL;
}

int backups_set_keys(struct backups *b, const struct keys_info *info, struct err *err)
{
    (void)b, (void)info, (void)err;
    return 0;
}

int backups_write_state(struct backups *b, struct store *store, struct str cluster,
                        struct str backup, int64_t time_s,
                        void (*done)(void *ctx, int rc, const struct err *err), void *ctx)
{
    (void)b, (void)store, (void)cluster, (void)backup, (void)time_s, (void)done, (void)ctx;
    return -E_UNSUPPORTED;
}

void backups_encrypt(struct backups *b)
{
    (void)b;
}

const struct backup_dir *backups_dir(const struct backups *b)
{
    (void)b;
    return NULL;
}

void backups_start(struct backups *b, const struct backups_options *o)
{
    (void)b, (void)o;
}

void backups_stop(struct backups *b)
{
    (void)b;
}

void backups_look(struct backups *b)
{
    (void)b;
}

void backups_free(struct backups *b)
{
    (void)b;
}

/* ---- front (main/control/control_front.h): the sessions ---- */

int control_front_new(struct role_env *env, enum role_id front, struct api *api,
                      void (*broken)(void *ctx, int code, const char *message), void *ctx,
                      struct control_front **ret_front)
{
    struct plane *p = plane_of(env);
    (void)broken, (void)ctx;
    *ret_front = NULL;
    if (front != role_front(0))
        return 0;
    p->api = api;
    *ret_front = (struct control_front *)p;
    observer_begin(p);
    return 0;
}

void control_front_set_usage(struct control_front *f, struct certificate_usage *usage)
{
    (void)f, (void)usage;
}

void control_front_free(struct control_front *f)
{
    struct plane *p = (struct plane *)f;
    if (!p)
        return;
    sessions_break(p);
    p->api = NULL;
}

/* ---- the machine ---- */

int simulated_store_open(const struct store_options *o, struct store **ret_store, struct err *err)
{
    struct store_options small = *o;
    small.synchronous = true;
    small.history_revisions = 2000;
    small.snapshot_after_bytes = 512 * 1024;
    small.segment_bytes = 1024 * 1024;
    small.min_free_bytes = 1;
    small.reserve_slack_bytes = 0;
    int rc = store_open(&small, ret_store, err);
    for (int i = 0; i < running->plane_count; i++)
        if (running->planes[i].loop == o->loop)
            running->planes[i].store = rc ? NULL : *ret_store;
    return rc;
}

static void start_env(struct plane *p)
{
    struct role_start *s = &p->env.start;
    p->env = (struct role_env){
        .role = ROLE_CONTROL, .loop = p->loop, .net = streams_net(p->world->streams, p->number)};
    snprintf(s->node_name, sizeof s->node_name, "plane%d", p->number);
    s->listen = streams_current_address(p->world->streams, p->number, 6443);
    s->peers = streams_current_address(p->world->streams, p->number, PEERS_PORT);
    s->net.addrs[0] = streams_current_address(p->world->streams, p->number, 0);
    s->net.addr_count = 1;
    s->cluster = cluster_net_default;
    s->cluster_known = true;
    s->join.role = p->joins ? JOIN_CONTROL_PLANE : JOIN_NONE;
}

static void faults_clear(struct plane *p)
{
    sim_disk_fail_sync(p->disk, 0);
    sim_disk_fail_write(p->disk, 0);
    sim_disk_die_at(p->disk, 0);
}

void plane_open(struct plane *p)
{
    struct world *w = p->world;
    struct err err = {0};
    if (loop_new((struct poll){&clock_ops, p}, &p->loop))
        abort();
    streams_power(w->streams, p->number, true);
    list_init(&p->sessions);
    start_env(p);
    running = w;
    /* Some planes have a standby scheduler from the start, some from a few pods on, and some never. */
    const uint64_t standby_pods[] = {0, 4, UINT64_MAX};
    /* Likewise for packed pods, whatever the standby. */
    const uint64_t packing_bytes[] = {0, 256 * 1024, UINT64_MAX};
    const struct control_thresholds large = {standby_pods[(w->seed + (uint64_t)p->number) % 3],
                                             packing_bytes[(w->seed / 3 + (uint64_t)p->number) % 3]};
    int rc = control_new(&p->env, large, &p->control, &err);
    p->wake_ns = sim.now_ns;
    trace(w, "plane %d: opens: %s", p->number, rc ? err.text : "");
    if (!rc)
        return;
    p->control = NULL;
    p->store = NULL;
    url_client_free(p->urls);
    p->urls = NULL;
    loop_free(p->loop);
    p->loop = NULL;
    p->up_at_ns = sim.now_ns + 100 * MS;
    if (!sim_disk_dead(p->disk) && !(rc == -E_IO && w->faults) && !(rc == -E_NO_SPACE && p->full))
        fail(w, "plane %d does not open: %s", p->number, err.text);
    faults_clear(p);
    sim_disk_crash(p->disk);
}

void plane_down(struct plane *p, bool power)
{
    struct world *w = p->world;
    if (!p->control)
        return;
    trace(w, "plane %d: down%s", p->number, power ? ", power cut" : "");
    w->crashes++;
    if (power) {
        sim_disk_die_at(p->disk, 1);
        streams_power(w->streams, p->number, false);
    }
    plane_done(p);
    faults_clear(p);
    if (power)
        sim_disk_crash(p->disk);
    sim_disk_revive(p->disk);
    p->up_at_ns = sim.now_ns + (int64_t)sim_below(5 * SECOND) * (w->faults ? w->pace : 1) + MS;
    p->paused_to_ns = p->stalled_to_ns = 0;
}

void plane_done(struct plane *p)
{
    control_free(p->control);
    url_client_free(p->urls);
    p->urls = NULL;
    if (p->loop)
        loop_free(p->loop);
    p->loop = NULL;
    p->control = NULL;
    p->store = NULL;
}

/* Another machine takes its place, or the same with a new disk. */
void plane_wipe(struct plane *p)
{
    trace(p->world, "plane %d: wiped", p->number);
    plane_down(p, true);
    sim_disk_free(p->disk);
    p->disk = sim_disk_new(prng_next(&sim.choices));
    p->joins = true;
    p->world->wiped++;
}

/* Only an injected fault may make a replica fail. */
static void stopped(struct plane *p, const char *why)
{
    /* A slow disk or a paused plane reports an injected error after the faults have ended. */
    bool late = strstr(why, "input/output error") && sim.now_ns < p->world->healed_ns + 10 * SECOND;
    bool planned = sim_disk_dead(p->disk) || p->world->faults || late;
    trace(p->world, "plane %d: %s", p->number, why);
    if (!planned || strstr(why, "differs"))
        fail(p->world, "plane %d ends: %s", p->number, why);
    plane_down(p, sim_disk_dead(p->disk) && sim_chance(2));
}

void plane_turn(struct plane *p)
{
    struct err err = {0};
    p->wake_ns = INT64_MAX;
    if (loop_turn(p->loop, -1))
        fail(p->world, "plane %d: its loop failed", p->number);
    check_revisions(p);
    if (control_failure(p->control, &err))
        stopped(p, err.text);
    else if (sim_disk_dead(p->disk))
        plane_down(p, sim_chance(2));
    else if (role_exit_is_planned(&p->env))
        plane_down(p, false);
    else if (p->slow_ns)
        p->paused_to_ns = sim.now_ns + (int64_t)sim_below((uint64_t)p->slow_ns);
}

struct plane *leading(struct world *w)
{
    struct plane *found = NULL;
    for (int i = 0; i < w->plane_count; i++)
        if (w->planes[i].control && store_leading(w->planes[i].store))
            found = &w->planes[i];
    return found;
}
