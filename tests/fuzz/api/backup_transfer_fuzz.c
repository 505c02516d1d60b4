/* Any message from a member, during a transfer that this replica serves to itself. The file arrives
 * whole, or the transfer fails. */
#include "controlplane/api/machine/backup_transfer.h"
#include "lib/base/assert.h"
#include "lib/port/crypto.h"
#include "tests/fuzz/simulation.h"
#include "tests/unit/controlplane/store/sim_disk.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { MEMBER = 7, MAX_BYTES = 1 << 20, ID_OFFSET = 4, ID_BYTES = 8, PIECE = 1 };

#define CONTENT "a backup"

static struct {
    struct backup_transfers *all;
    struct buf sent, received;
    bool ended;
    int rc;
} run;

static void keep(void *ctx, uint64_t to, const struct str *parts, size_t count)
{
    (void)ctx;
    ASSERT(to == MEMBER);
    buf_clear(&run.sent);
    for (size_t i = 0; i < count; i++)
        buf_append_str(&run.sent, parts[i]);
}

static void recheck(void *ctx, const char *file)
{
    (void)ctx;
    ASSERT(!strchr(file, '/'));
}

static void take(void *ctx, struct str bytes)
{
    (void)ctx;
    ASSERT(!run.ended);
    buf_append_str(&run.received, bytes);
}

static void end(void *ctx, int rc, const struct err *err)
{
    (void)ctx;
    ASSERT(!run.ended && (rc == 0 || err->text[0]));
    run.ended = true;
    run.rc = rc;
}

static const struct json *write_file(const struct disk *d, struct arena *a)
{
    struct json *record = json_new(a, JSON_OBJECT);
    struct disk_file *file;
    uint8_t digest[SHA256_BYTES];
    char text[SHA256_HEX];
    ASSERT(d->ops->open(d->ctx, "file", true, &file) == 0);
    ASSERT(d->ops->write(d->ctx, file, 0, CONTENT, strlen(CONTENT)) == 0);
    d->ops->close(d->ctx, file);
    sha256_of(STR(CONTENT), digest);
    hex_encode(text, digest, sizeof digest);
    json_set_cstr(a, record, "name", "file");
    json_set_cstr(a, record, "sha256", text);
    return record;
}

/* The input gets the ID of the transfer, and comes before the real request and its response. */
static void exchange(struct simulation *s, struct arena *a, struct str input)
{
    simulation_settle(s);
    const struct str request = arena_str(a, buf_str(&run.sent));
    char *message = arena_alloc(a, input.n + 1);
    ASSERT(request.n && message);
    if (input.n)
        memcpy(message, input.p, input.n);
    if (input.n >= ID_OFFSET + ID_BYTES)
        memcpy(message + ID_OFFSET, request.p + ID_OFFSET, ID_BYTES);
    backup_transfers_receive(run.all, MEMBER, str_make(message, input.n));
    const bool undisturbed = input.n < 2 || input.p[1] != PIECE;
    backup_transfers_receive(run.all, MEMBER, request);
    if (!run.ended)
        backup_transfers_receive(run.all, MEMBER, arena_str(a, buf_str(&run.sent)));
    for (int i = 0; i < 2 && !run.ended; i++) {
        simulation_skip(s, 60000);
        simulation_settle(s);
    }
    ASSERT(run.ended && (run.rc == 0 || !undisturbed));
    ASSERT(run.rc < 0 || str_is(buf_str(&run.received), CONTENT));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct backup_fetch_handlers handlers = {take, end};
    static const struct store_transport_ops links = {.send = keep};
    struct simulation s;
    struct arena a;
    struct backup_transfer *transfer;
    if (size > MAX_BYTES)
        return 0;
    simulation_init(&s);
    arena_init(&a, 4 * MAX_BYTES);
    run = (typeof(run)){0};
    buf_init(&run.sent, MAX_BYTES);
    buf_init(&run.received, MAX_BYTES);
    struct sim_disk *disk = sim_disk_new(1);
    struct disk port = sim_disk_port(disk);
    const struct api_backup_files files = {.disk = &port, .recheck = recheck};
    ASSERT(backup_transfers_new(s.loop, (struct store_transport){&links, NULL}, &files, &run.all) ==
           0);
    ASSERT(backup_transfer_start(run.all, MEMBER, write_file(&port, &a), &handlers, NULL,
                                 &transfer) == 0);
    exchange(&s, &a, str_make(data, size));
    backup_transfer_free(transfer);
    backup_transfers_free(run.all);
    sim_disk_free(disk);
    buf_done(&run.sent);
    buf_done(&run.received);
    arena_done(&a);
    simulation_done(&s);
    return 0;
}
