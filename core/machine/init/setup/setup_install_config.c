/* The setup steps that obtain keelson.yaml for an installer in memory: from the ISO, or from the
 * URL of the kernel's command line or of DHCP. Both parse it without rights. See lib/port/boot.h.
 */
#include "drivers/host/host_paths.h"
#include "drivers/install/disk_search.h"
#include "drivers/install/install_source.h"
#include "drivers/loop/epoll.h"
#include "drivers/net/lwip/dhcp.h"
#include "drivers/net/socket/socket.h"
#include "kernel-glue/boot/confine.h"
#include "kernel-glue/boot/disks.h"
#include "kernel-glue/boot/early.h"
#include "lib/ipc/outbound_client.h"
#include "lib/ipc/role_rights.h"
#include "lib/port/file.h"
#include "machine/init/init_int.h"
#include "machine/init/operations/rescue_disk.h"
#include "machine/init/setup/setup_int.h"
#include "machine/init/setup/setup_layers.h"
#include "machine/install/volume.h"

#define URL_SOURCES "DHCP option 234, or keelson.config= on the kernel's command line"

enum { ARENA_BYTES = 16 << 20, DOWNLOAD_MS = 30000 };

static int put_config(struct setup *s, struct str text, bool downloaded, struct err *err)
{
    CLEANUP_FREE struct config *c = mem_alloc(sizeof *c);
    if (!c)
        return err_set(err, E_NOMEM, "out of memory");
    int fd, rc = config_parse("keelson.yaml", text, c, err);
    if (rc < 0)
        return rc;
    if (!c->install[0])
        return err_set(err, E_INVALID, "keelson.yaml has no install.disk");
    if (downloaded && !c->join_token[0] && !c->ca_pem[0])
        return err_set(err, E_INVALID,
                       "keelson.yaml has neither join nor ca, so nobody could use the node: create "
                       "it with keelson token create or keelson config new");
    if ((rc = file_memory("keelson.yaml", text, &fd, err)) < 0)
        return rc;
    step_result_put(s->result, &(struct boot_result){.settings = str_of(c->install)});
    imsg_put_fd(s->result, fd);
    return 0;
}

/* -E_NOT_FOUND: the ISO is there, but has no keelson.yaml. */
static int read_iso(const char *const *device, struct buf *out, struct err *err)
{
    const char *found = NULL;
    int rc = 0;
    for (; *device; device++) {
        CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
        CLEANUP_BUF struct buf second;
        struct gpt_partition esp;
        buf_init(&second, CONFIG_TEXT_MOST);
        if (!install_source_open_iso(&disk, *device, &esp))
            continue;
        struct fat_place place = volume_of(&disk.io, &esp);
        if (!found) {
            found = *device;
            rc = fat_get(&place, "keelson.yaml", out, err);
        } else if (fat_get(&place, "keelson.yaml", &second, NULL) != rc ||
                   !str_eq(buf_str(&second), buf_str(out))) {
            return err_set(
                err, E_CONFLICT,
                "%s and %s hold installer ISOs with different configurations: remove one", found,
                *device);
        }
    }
    if (!found)
        return err_set(err, E_UNAVAILABLE,
                       "no drive holds the ISO: attach it as a CD, or write it to a stick with dd");
    return rc < 0 ? err_wrap(err, rc, "%s", found) : 0;
}

static int put_node(struct setup *s, const char *const *devices, struct err *err)
{
    const char *path = NULL;
    const int rc = rescue_disk_choose(devices, &path, err);
    if (rc == 0 && path)
        step_result_put(s->result,
                        &(struct boot_result){.name = str_of(path),
                                              .path = str_of(s->in.keep_nodes ? path : "")});
    return rc;
}

int setup_install_find(struct setup *s, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf text;
    arena_init(&a, ARENA_BYTES);
    buf_init(&text, CONFIG_TEXT_MOST);
    disk_search_settle(&a);
    const char *const *device = disk_search_list(&a);
    if (!device)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = install_source_is_iso() ? read_iso(device, &text, err) : -E_NOT_FOUND;
    if (rc == -E_NOT_FOUND)
        return put_node(s, device, err);
    if (rc < 0 || (rc = setup_confine_parser(err)) < 0)
        return rc;
    rc = put_config(s, buf_str(&text), false, err);
    return rc < 0 ? err_wrap(err, rc, "correct the ISO with keelson config put --image") : 0;
}

struct download {
    struct setup *setup;
    struct loop *loop;
    char url[HTTP_URL_BYTES];
    int rc;
    struct err *err;
};

static void downloaded(void *ctx, const struct url_result *result)
{
    struct download *d = ctx;
    int shown = (int)strcspn(d->url, "?"); /* the query may be a credential */
    if (result->rc < 0 || result->status != 200)
        d->rc = err_set(d->err, E_UNAVAILABLE, "check the server and the URL %.*s: %s", shown,
                        d->url, result->message);
    else if ((d->rc = put_config(d->setup, result->body, true, d->err)) < 0)
        d->rc = err_wrap(d->err, d->rc, "correct the file %.*s", shown, d->url);
    loop_stop(d->loop);
}

static int download(struct download *d, struct url_client *client)
{
    struct url_request *request;
    const struct url_request_options o = {.url = str_of(d->url),
                                          .redirects = URL_REDIRECTS_ANY_ORIGIN,
                                          .deadline_ms = DOWNLOAD_MS,
                                          .max_body_bytes = CONFIG_TEXT_MOST - 1,
                                          .end = downloaded,
                                          .ctx = d};
    int rc = url_request_start(client, &o, &request, d->err);
    if (rc < 0)
        return err_wrap(d->err, rc, "correct the URL in " URL_SOURCES);
    if ((rc = loop_run(d->loop)) == 0)
        return d->rc;
    url_request_cancel(request);
    return err_set(d->err, -rc, "event loop: %s", err_text(rc));
}

/* On a node, this is one of the host's paths. */
static int mount_resolv_conf(struct err *err)
{
    while (disks_detach("/etc/resolv.conf") == 0)
        continue;
    return disks_bind(HOST_RUN_DIR "/resolv.conf", "/etc/resolv.conf", err);
}

static int put_no_url(struct setup *s)
{
    const char *remedy =
        install_source_is_iso()
            ? "add it to the ISO with keelson config put --image, or set its URL in " URL_SOURCES
            : "set its URL in " URL_SOURCES;
    step_result_put(s->result, &(struct boot_result){.problem = str_of(remedy)});
    return 0;
}

int setup_install_fetch(struct setup *s, struct err *err)
{
    struct download d = {.setup = s, .err = err};
    struct outbound_client *client = NULL;
    struct poll poll;
    size_t n;
    if (!early_cmdline("keelson.config", d.url, sizeof d.url) &&
        file_read(FILE_HERE, INIT_STATE_DIR "/lease/" DHCP_CONFIG_URL_FILE, d.url, sizeof d.url, &n,
                  NULL) < 0)
        return put_no_url(s);
    int rc = mount_resolv_conf(err);
    if (rc < 0)
        return rc;
    if ((rc = poll_epoll_open(&poll)) < 0 || (rc = loop_new(poll, &d.loop)) < 0)
        return err_set(err, -rc, "cannot create an event loop: %s", err_text(rc));
    rc =
        outbound_client_of_child(d.loop, net_socket(), STR("{\"resolv_conf\":true}"), &client, err);
    if (rc == 0 && (rc = confine_apply(&setup_download_rights, -1, err)) == 0)
        rc = download(&d, outbound_client_urls(client));
    outbound_client_free(client);
    loop_free(d.loop);
    return rc;
}

int setup_install_save(struct setup *s, struct err *err)
{
    s->in.path = INSTALLER_CONFIG;
    return setup_deliver(s, err);
}
