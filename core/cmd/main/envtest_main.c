/* See envtest_main.h. Nothing is taken down by hand, and signals keep their default action: the
 * store has written what it has acknowledged. */
#include "cmd/main/envtest_main.h"

#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/envtest/envtest.h"
#include "controlplane/api/local.h"
#include "controlplane/controllers/selected.h"
#include "drivers/loop/epoll.h"
#include "drivers/net/socket/socket.h"
#include "drivers/tls/openssl/allocator.h"
#include "kernel-glue/abi/inherited.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/confine.h"
#include "lib/base/kubernetes.h"
#include "lib/base/log.h"
#include "lib/port/file.h"
#include "machine/init/machine.h"

#define COLLECT_VARIABLE "KEELSON_ENVTEST_GC"

enum { MAX_FILES = 65536, PARENT_CHECK_MS = 500 };

struct program {
    struct arena arena;
    struct loop *loop;
    struct err failure;
    pid_t parent;
    struct loop_timer parent_check;
    const char *directory; /* that envtest may have created for it */
    struct envtest_server server;
    struct client client;
};

/* A suite that is killed stops nothing. PR_SET_PDEATHSIG would follow one of its threads. */
static void check_parent(void *ctx)
{
    struct program *p = ctx;
    char path[PATH_MAX];
    int fd;
    if (getppid() == p->parent) {
        loop_timer_set(p->loop, &p->parent_check, PARENT_CHECK_MS);
        return;
    }
    char *slash = realpath(p->directory, path) ? strrchr(path, '/') : NULL;
    if (slash && str_starts(str_of(slash + 1), STR(ENVTEST_TEMPORARY_PREFIX))) {
        *slash = 0;
        if (file_open_dir(FILE_HERE, path[0] ? path : "/", &fd, NULL) < 0 ||
            path_remove_tree(fd, slash + 1) < 0)
            log_warn("cannot remove %s", p->directory);
    }
    err_set(&p->failure, E_CLOSED, "the process that started it has exited");
    loop_stop(p->loop);
}

/* ---- kube-apiserver ---- */

static int client_as(void *api, const char *account, struct client *ret_client)
{
    return api_account_client(api, account, ret_client);
}

/* Without the last two, a claim or a volume would never go. */
static int start_collectors(void *ctx, struct api *api, struct err *err)
{
    struct program *p = ctx;
    static const char *const names[] = {"garbage-collector", "namespace", "pvc-protection",
                                        "pv-protection", NULL};
    static const char *const groups[] = {NULL};
    struct ctl_options o = {.client = &p->client, .client_as = client_as, .ctx = api};
    struct ctl *ctl;
    int rc = api_local_client(api, "system:kube-controller-manager", groups, &p->client);
    if (rc < 0 || (rc = cache_set_new(&p->client, &o.caches)) < 0)
        return err_set(err, -rc, "controllers: %s", err_text(rc));
    return ctl_new_selected(&o, names, &ctl, err);
}

static int claim_directory(void *ctx, const char *path, int fd, struct err *err)
{
    struct envtest_settings *s = &((struct program *)ctx)->server.settings;
    struct machine_net host;
    if (flock(fd, LOCK_EX | LOCK_NB) < 0)
        return err_set(err, E_BUSY,
                       "--etcd-servers: another kube-apiserver uses %s; give each its own etcd",
                       path);
    if (!s->advertised.family) {
        machine_net_of_host(path, &host);
        s->advertised =
            host.addr_count ? host.addrs[0] : (struct net_addr){.family = 4, .ip = {127, 0, 0, 1}};
    }
    return 0;
}

static int start_server(struct program *p, const struct json *flags, struct err *err)
{
    const struct str collect = str_of(getenv(COLLECT_VARIABLE));
    bool collects = false;
    if (collect.n && !flags_parse_bool(collect, &collects))
        return err_set(err, E_INVALID, COLLECT_VARIABLE "=%s: expected true or false", collect.p);
    struct envtest_server_options o = {.arena = &p->arena,
                                       .loop = p->loop,
                                       .net = net_socket(),
                                       .failure = &p->failure,
                                       .claim_directory = claim_directory,
                                       .start_controllers = collects ? start_collectors : NULL,
                                       .ctx = p};
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, o.link_fds) < 0)
        return err_set_errno(err, "socketpair");
    return envtest_server_start(&p->server, &o, flags, err);
}

/* ---- both ---- */

static int run(struct program *p, bool is_etcd, const struct json *flags)
{
    struct poll poll;
    int rc = poll_epoll_open(&poll);
    if (rc < 0 || (rc = loop_new(poll, &p->loop)) < 0)
        return err_set(&p->failure, -rc, "event loop: %s", err_text(rc));
    p->directory = json_cstr(json_get(flags, is_etcd ? "data-dir" : "cert-dir"));
    loop_timer_init(&p->parent_check, check_parent, p);
    loop_timer_set(p->loop, &p->parent_check, PARENT_CHECK_MS);
    rc = is_etcd ? envtest_etcd_start(&p->arena, flags, p->loop, net_socket(), &p->failure)
                 : start_server(p, flags, &p->failure);
    return rc < 0 ? rc : loop_run(p->loop);
}

int envtest_main(int argc, char **argv)
{
    static struct program program;
    struct program *p = &program;
    const char *name = argc < 1 ? "" : strrchr(argv[0], '/') ? strrchr(argv[0], '/') + 1 : argv[0];
    const bool is_etcd = cstr_eq(name, "etcd");
    if (!is_etcd && !cstr_eq(name, "kube-apiserver"))
        return -1;
    const struct flag *table = is_etcd ? envtest_etcd_flags : envtest_server_flags;
    CLEANUP_BUF struct buf help;
    struct json *flags;
    buf_init(&help, LIMIT_BODY_BYTES);
    p->parent = getppid();
    inherited_reset(INHERITED_COMMAND);
    if (argc == 2 && cstr_eq(argv[1], "--version"))
        return puts(is_etcd ? "Keelson's etcd for envtest"
                            : "Kubernetes " KUBERNETES_VERSION "+keelson") < 0;
    if (argc == 2 && (cstr_eq(argv[1], "--help") || cstr_eq(argv[1], "-h"))) {
        flags_write_help(table, &help);
        return printf("Keelson in place of %s, for controller-runtime's envtest.\n\n%s", name,
                      buf_cstr(&help)) < 0;
    }
    signal(SIGPIPE, SIG_IGN);
    signal(SIGTERM, SIG_DFL);
    log_init(name, 2, LOG_INFO);
    openssl_set_allocator();
    confine_set_limits(name, MAX_FILES);
    arena_init(&p->arena, LIMIT_REQUEST_ARENA);
    int rc = flags_parse(&p->arena, table, argc - 1, argv + 1, &flags, &p->failure);
    rc = rc ? rc : run(p, is_etcd, flags);
    const struct err *failure =
        p->server.front.failure.code ? &p->server.front.failure : &p->failure;
    fprintf(stderr, "%s: %s\n", name, failure->code ? failure->text : err_text(rc));
    return failure->code == E_INVALID ? 2 : 1;
}
