/* What reaches the commands from a cluster or a download: text, objects, and a release archive. */
#include <unistd.h>

#include "cmd/cli/upgrade.h"
#include "kube/health/node.h"
#include "lib/base/assert.h"
#include "lib/codec/utf8.h"
#include "lib/port/file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The result is printable, and the same if the text arrives in two pieces. */
static void escape(struct str text)
{
    CLEANUP_BUF struct buf whole = {0};
    CLEANUP_BUF struct buf pieces = {0};
    buf_init(&whole, 8 * text.n + 64);
    buf_init(&pieces, 8 * text.n + 64);
    terminal_escape(&whole, text, false);
    const struct str escaped = buf_str(&whole);
    ASSERT(!whole.failed && utf8_valid(escaped));
    for (size_t i = 0; i < escaped.n; i++) {
        const unsigned char c = (unsigned char)escaped.p[i];
        ASSERT(c >= ' ' && c != 0x7f && (c != 0xc2 || (unsigned char)escaped.p[i + 1] >= 0xa0));
    }
    const size_t first = text.n / 2 - terminal_incomplete_bytes(str_make(text.p, text.n / 2));
    terminal_escape(&pieces, str_make(text.p, first), false);
    terminal_escape(&pieces, str_make(text.p + first, text.n - first), false);
    ASSERT(str_eq(escaped, buf_str(&pieces)));
}

static void assess(struct str text)
{
    CLEANUP_ARENA struct arena a = {0};
    struct health_cluster cluster;
    struct json *list;
    arena_init(&a, 64 * 1024 * 1024);
    if (json_parse(&a, text, NULL, &list, NULL) < 0)
        return;
    health_cluster_init(&cluster, &a, 0);
    for (const struct json *item = json_first(json_get(list, "items")); item; item = item->next) {
        const struct json *status = json_get(item, "status");
        struct err err = {0};
        for (enum health_kind_id kind = 0; kind < HEALTH_KINDS; kind++)
            health_cluster_add(&cluster, kind, item, status);
        ASSERT(health_node_compare(list, item, status, &err) == 0 || err.text[0]);
    }
    health_cluster_add_reports(&cluster, list);
    health_cluster_finish(&cluster, 0, 0);
    ASSERT(health_cluster_spare_members(&cluster) <= cluster.voters);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct str text = str_make(data, size);
    CLEANUP_ARENA struct arena a;
    struct release_claims file;
    struct err err = {0};
    int fd;
    arena_init(&a, 1 << 24);
    escape(text);
    assess(text);
    ASSERT(file_memory("release", text, &fd, &err) == 0);
    if (release_file_read(&a, fd, &file, &err) == 0)
        ASSERT(file.version[0] && file.architecture_count <= RELEASE_FILES_MAX);
    close(fd);
    return 0;
}
