/*
 * Calls of the CRI, one after another, to a kubelet with one pod on the unit tests' runtime. A call
 * is three bytes (method, subject, length) and its request; a subject other than 0 adds the id of
 * a sandbox or container that exists. Checked: whatever clients have made can be removed again.
 */
#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "node/kubelet/cri/cri_int.h"
#include "node/kubelet/pod.h"
#include "tests/unit/node/kubelet/fake_world.h"

#include <sys/socket.h>
#include <unistd.h>

enum { HEAD = 3, MOST_CALLS = 24, AT_ONCE = 0x80 /* in the method: the next does not wait */ };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void gather(struct cri_call *c, const struct cri_object *o)
{
    char id[CRI_ID_TEXT];
    struct json *ids = c->state;
    json_insert_at(ids, o->pod->source == POD_SOURCE_CRI ? 0 : json_count(ids),
                   json_new_cstr(&c->memory, cri_id(o, id)));
}

/* Odd subjects are sandboxes. Those of clients come first. */
static void call(struct node *n, const struct grpc_method *method, unsigned subject,
                 struct str bytes)
{
    struct buf request CLEANUP_BUF = {0};
    struct cri_call search = {.node = n};
    arena_init(&search.memory, LIMIT_RECONCILE_ARENA);
    search.state = json_new(&search.memory, JSON_ARRAY);
    (subject % 2 ? cri_each_pod : cri_each_container)(&search, &(struct cri_filter){0}, gather);
    buf_init(&request, GRPC_MESSAGE_MAX);
    buf_append_str(&request, bytes);
    if (subject)
        proto_put_text(&request, 1, json_cstr(json_at(search.state, (subject - 1) / 2)));
    cri_begin(n->cri, method, NULL, buf_str(&request));
    arena_done(&search.memory);
}

static void play(struct world *w, const uint8_t *data, size_t size)
{
    const struct grpc_method *table = w->node->cri->table, *removal = table;
    size_t methods = 1;
    for (; table[methods].path; methods++)
        if (strstr(table[methods].path, "RemovePodSandbox"))
            removal = &table[methods];
    for (int i = 0; i < MOST_CALLS && size >= HEAD; i++) {
        size_t n = data[2] < size - HEAD ? data[2] : size - HEAD;
        const struct grpc_method *m = &table[data[0] % AT_ONCE % methods];
        call(w->node, m, data[1], str_make(data + HEAD, n));
        world_run(w, data[0] & AT_ONCE ? 0 : 10);
        data += HEAD + n;
        size -= HEAD + n;
    }
    for (int i = 0; i <= MOST_CALLS && w->node->pods.count > 1; i++) {
        call(w->node, removal, 1, STR(""));
        world_run(w, 1000);
    }
    world_run(w, 1000);
    ASSERT(w->node->pods.count == 1);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct world w;
    int pair[2] = {-1, -1};
    log_level_set(LOG_ERR);
    world_init(&w);
    api_put_pod(&w, "web", "\"containers\":[{\"name\":\"c\",\"image\":\"web\"}]");
    world_start_node(&w);
    world_run(&w, 1000);
    ASSERT(socketpair(AF_UNIX, SOCK_STREAM, 0, pair) == 0);
    ASSERT(cri_new(w.node, pair[0], &w.node->cri) == 0);
    play(&w, data, size);
    world_done(&w);
    close(pair[1]);
    return 0;
}
