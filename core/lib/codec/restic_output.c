/* See restic_output.h. */
#include "lib/codec/restic_output.h"

enum { SHORT_ID_BYTES = 8, FILE_ID_BYTES = 10, ID_BYTES = 64, MAX_VERSION = 9999 };

static bool is_id(struct str text, size_t digits)
{
    uint8_t bytes[ID_BYTES / 2];
    return text.n == digits && hex_decode(bytes, digits / 2, text) == 0;
}

bool restic_is_snapshot_id(struct str text)
{
    return is_id(text, SHORT_ID_BYTES) || is_id(text, ID_BYTES);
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

/* Older versions print an error's fields instead of its text. Most errors have none. */
static struct str describe_textless_error(struct arena *a, const struct json *object)
{
    const char *item = json_path_cstr(object, "item");
    const int64_t number = json_path_i64(object, "error.Err", 0);
    if (number)
        return str_of(arena_printf(a, "cannot read %s: errno %lld", item, (long long)number));
    return str_of(arena_printf(a,
                               "cannot back up %s, and this version of restic does not say why. "
                               "The repository may be damaged: see the result of its verification",
                               item));
}

/* With --json, some versions wrap some messages. */
static struct str message_of(struct arena *a, struct str line)
{
    const struct json *object = object_of(a, line);
    struct str text = json_path_str(object, "message"), first = STR("");
    if (!text.n)
        text = json_path_str(object, "error.message");
    if (!text.n && str_is(json_path_str(object, "message_type"), "error"))
        text = describe_textless_error(a, object);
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

static bool has(struct str line, const char *words)
{
    return str_find(line, str_of(words)) >= 0;
}

/* What follows the first occurrence of the words, or "". */
static struct str after(struct str line, const char *words)
{
    const ptrdiff_t at = str_find(line, str_of(words));
    const size_t end = at < 0 ? line.n : (size_t)at + strlen(words);
    return str_make(line.p + end, line.n - end);
}

struct restic_request restic_output_request(struct str line)
{
    const ptrdiff_t open = str_find_byte(line, '('), space = str_find_byte(line, ' ');
    const struct str rest = after(line, ") ");
    struct restic_request r = {RESTIC_NO_REQUEST, STR(""), STR("")};
    if (open <= 0 || space < open || !rest.n)
        return r;
    if (str_starts(rest, STR("returned error, retrying after ")))
        r.outcome = RESTIC_REQUEST_IS_RETRIED;
    else if (str_starts(rest, STR("failed: ")))
        r.outcome = RESTIC_REQUEST_HAS_FAILED;
    else if (str_starts(rest, STR("operation successful after ")))
        r.outcome = RESTIC_REQUEST_HAS_RECOVERED;
    else
        return r;
    r.name = str_make(line.p, line.n - rest.n - 1);
    r.cause = after(rest, ": ");
    return r;
}

static bool names_id(struct str line, const char *before, size_t digits, struct str *ret_id)
{
    const struct str rest = after(line, before), id = str_make(rest.p, digits);
    if (rest.n < digits || !is_id(id, digits))
        return false;
    *ret_id = id;
    return true;
}

static enum restic_damage damage_of_pack(struct str rest)
{
    if (str_starts(rest, STR(": does not exist")) ||
        str_starts(rest, STR(": unexpected file size")))
        return RESTIC_LOST_PACK;
    if (str_starts(rest, STR(" contains ")) && !has(rest, "partial download error"))
        return RESTIC_CORRUPT_PACK;
    return RESTIC_NO_DAMAGE;
}

enum restic_damage restic_output_damage(struct str line, struct str *ret_id)
{
    *ret_id = STR("");
    if (restic_output_request(line).outcome || has(line, "Fatal: ") ||
        str_starts(line, STR("check successful on second attempt")))
        return RESTIC_NO_DAMAGE;
    if (str_starts(line, STR("pack ")) && names_id(line, "pack ", ID_BYTES, ret_id)) {
        const size_t end = strlen("pack ") + ID_BYTES;
        return damage_of_pack(str_make(line.p + end, line.n - end));
    }
    if (str_starts(line, STR("Pack ID does not match")) &&
        names_id(line, "want ", ID_BYTES, ret_id))
        return RESTIC_CORRUPT_PACK;
    if (has(line, "invalid data returned") && has(line, "<index/"))
        return RESTIC_CORRUPT_INDEX;
    if (has(line, "invalid data returned") && names_id(line, "<snapshot/", FILE_ID_BYTES, ret_id))
        return RESTIC_CORRUPT_SNAPSHOT;
    if (has(line, " not found in index") || has(line, " not found in repository"))
        return RESTIC_MISSING_BLOB;
    return has(line, "ciphertext verification failed") ? RESTIC_CORRUPT_BLOB : RESTIC_NO_DAMAGE;
}
