/* What restic prints: an error is one line, only well-formed IDs are chosen, and retention leaves
 * the newest point. */
#include <stdlib.h>

#include "lib/codec/restic_output.h"
#include "lib/codec/restic_snapshots.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_snapshots(struct arena *a, const struct restic_listing *snapshots)
{
    struct json *job = json_new(a, JSON_OBJECT);
    json_set_cstr(a, job, "cluster", "c");
    json_set_cstr(a, job, "backup", "b");
    json_set_cstr(a, job, "time", "5");
    json_set_i64(a, job, "keep", 1);
    const struct json *points = restic_points(a, snapshots, STR("/v"));
    const struct json *ids = restic_snapshots_expired(a, snapshots, job);
    for (const struct json *point = json_first(points); point; point = point->next)
        if (!restic_snapshots_get(snapshots, STR("/v"), json_path_str(point, "snapshot")))
            abort();
    for (const struct json *id = json_first(ids); id; id = id->next)
        if (!restic_is_snapshot_id(json_str(id)))
            abort();
    if (json_count(points) && json_count(ids) == snapshots->count)
        abort();
}

/* In two pieces. It accepts only what the parser of whole texts does. */
static void check_listing(struct arena *a, struct str text)
{
    CLEANUP_RESTIC_LISTING struct restic_listing listing;
    struct restic_listing_reader reader;
    struct json *whole;
    const size_t half = text.n / 2;
    restic_listing_init(&listing, 64 << 20);
    restic_listing_reader_init(&reader, &listing);
    restic_listing_reader_feed(&reader, str_make(text.p, half));
    restic_listing_reader_feed(&reader, str_make(text.p + half, text.n - half));
    if (restic_listing_reader_finish(&reader) < 0)
        return;
    if (json_parse(a, text, &json_options_trusted, &whole, NULL) == -E_SYNTAX)
        abort();
    check_snapshots(a, &listing);
}

/* The ID becomes a file name and an argument. */
static void check_line(struct str line)
{
    struct str id;
    uint8_t bytes[32];
    const struct restic_request request = restic_output_request(line);
    const enum restic_damage damage = restic_output_damage(line, &id);
    if (request.name.n + request.cause.n > line.n || id.n > 2 * sizeof bytes ||
        (id.n && hex_decode(bytes, id.n / 2, id) < 0) ||
        (!id.n && (damage == RESTIC_CORRUPT_PACK || damage == RESTIC_CORRUPT_SNAPSHOT)))
        abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct str text = str_make(data, size);
    CLEANUP_ARENA struct arena a;
    arena_init(&a, 64 << 20);
    for (struct str rest = text, line; str_split(&rest, '\n', &line);)
        check_line(line);
    (void)restic_output_version(text);
    (void)restic_output_summary(&a, text);
    if (str_find_byte(restic_output_error(&a, text), '\n') >= 0)
        abort();
    check_listing(&a, text);
    return 0;
}
