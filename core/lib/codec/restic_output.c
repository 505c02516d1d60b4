/* See restic_output.h. */
#include "lib/codec/restic_output.h"

enum { SHORT_ID_BYTES = 8, ID_BYTES = 64, MAX_VERSION = 9999 };

bool restic_is_snapshot_id(struct str text)
{
    uint8_t bytes[ID_BYTES / 2];
    return (text.n == SHORT_ID_BYTES || text.n == ID_BYTES) &&
           hex_decode(bytes, text.n / 2, text) == 0;
}

int64_t restic_output_version(struct str text)
{
    struct str name, major, minor;
    uint64_t high, low;
    if (!str_split(&text, ' ', &name) || !str_is(name, "restic") ||
        !str_split(&text, '.', &major) || !str_split(&text, '.', &minor) ||
        str_to_u64(major, &high) < 0 || str_to_u64(minor, &low) < 0 || high > MAX_VERSION ||
        low > MAX_VERSION)
        return 0;
    return (int64_t)(100 * high + low);
}

static const struct json *object_of(struct arena *a, struct str line)
{
    struct json *object;
    return str_starts(line, STR("{")) && json_parse(a, line, NULL, &object, NULL) == 0 ? object
                                                                                       : NULL;
}

/* With --json, some versions wrap some messages. */
static struct str message_of(struct arena *a, struct str line)
{
    const struct json *object = object_of(a, line);
    struct str text = json_path_str(object, "message"), first = STR("");
    if (!text.n)
        text = json_path_str(object, "error.message");
    if (!text.n)
        text = line;
    return str_split(&text, '\n', &first) ? str_trim(first) : first;
}

/* The last word is often only a count of errors, so the first of them is added. */
struct str restic_output_error(struct arena *a, struct str text)
{
    const struct str prefix = STR("Fatal: ");
    struct str first = STR(""), fatal = STR("");
    for (struct str line; str_split(&text, '\n', &line);) {
        if (first.n && str_find(line, prefix) < 0)
            continue;
        line = message_of(a, line);
        if (str_starts(line, prefix))
            fatal = str_make(line.p + prefix.n, line.n - prefix.n);
        else if (!first.n && !fatal.n)
            first = line;
    }
    return first.n && fatal.n ? arena_join(a, (struct str[]){fatal, STR(": "), first}, 3)
           : fatal.n          ? fatal
                              : first;
}

const struct json *restic_output_summary(struct arena *a, struct str text)
{
    for (struct str line; str_split(&text, '\n', &line);) {
        const struct json *object =
            str_find(line, STR("\"summary\"")) >= 0 ? object_of(a, line) : NULL;
        if (str_is(json_path_str(object, "message_type"), "summary") &&
            restic_is_snapshot_id(json_path_str(object, "snapshot_id")))
            return object;
    }
    return NULL;
}
