/*
 * The attach/detach controller against the real API server and store, on a simulated clock. The
 * test plays the users, the kubelets and the attacher. Each controller has its own caches, and a
 * transport that can stall watches, and delay, lose and outlive writes.
 */
#ifndef TESTS_FAULT_ATTACH_WORLD_H
#define TESTS_FAULT_ATTACH_WORLD_H

#include "controlplane/controllers/ctl_int.h"
#include "kube/volume/attachment.h"
#include "tests/unit/controlplane/api/api_fixture.h"

#define ATTACHMENTS "/apis/storage.k8s.io/v1/volumeattachments"
#define PODS        "/api/v1/namespaces/default/pods"
#define DRIVER      "disk.example.com"

enum { LEADERS = 2, MINUTE_MS = 60 * 1000 };

extern struct world {
    struct fixture *api;
    struct prng prng;
    unsigned fault_percent; /* of requests; a tenth of it for each delivery of a watch */
    int64_t ticks;
    struct client inner[2], client[2]; /* for caches, and for writes */
    struct list calls;
    struct leader {
        struct cache_set *caches; /* NULL: not running */
        struct ctl ctl;
    } leaders[LEADERS];
    size_t watches, writes, late_writes, refused_creates, refused_deletes;
} world;

void world_begin(uint64_t seed);
void world_end(void);
/* Stops the one that ran in its place. Its writes that are in flight may still arrive. */
void leader_start(size_t slot);
void leader_stop(size_t slot);
/* Time passes, and what is due is sent and delivered. */
void world_tick(int64_t ms);
/* The same, and more ticks until the controllers have had time to react. */
void world_settle(int64_t ms);

/* Text in an arena that is cleared at each tick. */
const char *text(const char *format, ...) PRINTF_LIKE(1, 2);
/* As an administrator. The body has ' for ", and a PATCH is a merge patch. */
struct answer *request(const char *method, const char *path, const char *body);
const struct json *get(const char *path); /* NULL: not found */

void node_create(const char *node);
void node_set_ready(const char *node, bool ready);
void node_set_out_of_service(const char *node, bool tainted);
void node_set_in_use(const char *node, const char *handle, bool in_use);
bool node_lists(const char *node, const char *handle);
/* A PersistentVolume and a claim of the same name, bound to each other. */
void volume_create(const char *name, const char *handle, const char *access_mode);
void pod_create(const char *name, const char *node, const char *claim);
void pod_delete(const char *name);
const char *volume_name(const char *handle);
const char *attachment_path(const char *node, const char *handle);

#endif
