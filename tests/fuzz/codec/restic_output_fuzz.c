/* What restic prints: an error is one line, and only well-formed IDs are chosen. */
#include <stdlib.h>

#include "lib/codec/restic_output.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct str text = str_make(data, size);
    const struct restic_selection selection = {STR("b"), STR("/v"), STR("2"), false};
    CLEANUP_ARENA struct arena a;
    struct json *snapshots;
    const struct json *found;
    arena_init(&a, 64 << 20);
    (void)restic_output_version(text);
    (void)restic_output_summary(&a, text);
    if (str_find_byte(restic_output_error(&a, text), '\n') >= 0)
        abort();
    if (json_parse(&a, text, NULL, &snapshots, NULL) < 0)
        return 0;
    if (restic_snapshots_find(snapshots, &selection, &found, NULL) == 0 &&
        !restic_is_snapshot_id(json_path_str(found, "id")))
        abort();
    const struct json *ids = restic_snapshots_expired(&a, snapshots, STR("c"), STR("b"), 1);
    for (const struct json *id = json_first(ids); id; id = id->next)
        if (!restic_is_snapshot_id(json_str(id)))
            abort();
    return 0;
}
