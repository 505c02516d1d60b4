/* The administrator: a kubeconfig that is kept for about nine years, and requests with it. */
#include <stdlib.h>

#include "aging.h"

static struct {
    char *kubeconfig;
    struct world_api *clients[PLANES];
    int64_t copied_s;
} admin;

void admin_renew_kubeconfig(const struct machine *plane)
{
    if (now_s() < admin.copied_s + 8 * YEAR_S)
        return;
    const struct str kubeconfig = world_read(plane->host, DATA_DIR "/admin.kubeconfig");
    if (!kubeconfig.p)
        sim_fail("%s has no admin.kubeconfig", plane->name);
    free(admin.kubeconfig);
    admin.kubeconfig = strdup(kubeconfig.p);
    admin.copied_s = now_s();
    for (int i = 0; i < PLANES; i++) {
        world_api_close(admin.clients[i]);
        admin.clients[i] = world_api_open(i, kubeconfig, NULL);
    }
}

struct response admin_get(const struct machine *plane, const char *path)
{
    return world_request(admin.clients[plane->host], "GET", path, NULL);
}

const struct json *admin_do(const struct machine *plane, const char *method, const char *path,
                            const char *body)
{
    const struct response r = world_request(admin.clients[plane->host], method, path, body);
    if (r.status < 200 || r.status > 299)
        sim_fail("%s: %s %s: %d %s", plane->name, method, path, r.status, r.message);
    return r.body;
}

int bearer_get(const struct machine *plane, const char *token, const char *path)
{
    struct world_api *api = world_api_open(plane->host, str_of(admin.kubeconfig), token);
    const int status = world_request(api, "GET", path, NULL).status;
    world_api_close(api);
    return status;
}

double plane_metric(const struct machine *plane, const char *name)
{
    const char *start = sim_text("\n%s ", name);
    const char *line = strstr(admin_get(plane, "/metrics").text.p, start);
    return line ? strtod(line + strlen(start), NULL) : -1;
}

bool plane_leads(const struct machine *plane)
{
    return plane_metric(plane, "etcd_server_is_leader") > 0;
}
