/* See drbd_status.h. */
#include "lib/port/drbd_status.h"

struct word {
    const char *text;
    int value;
};

static const struct word links[] = {
    {"Unconfigured", DRBD_STANDALONE},   {"StandAlone", DRBD_STANDALONE},
    {"Disconnecting", DRBD_CONNECTING},  {"Unconnected", DRBD_CONNECTING},
    {"Timeout", DRBD_CONNECTING},        {"BrokenPipe", DRBD_CONNECTING},
    {"NetworkFailure", DRBD_CONNECTING}, {"ProtocolError", DRBD_CONNECTING},
    {"TearDown", DRBD_CONNECTING},       {"WFConnection", DRBD_CONNECTING},
    {"WFReportParams", DRBD_CONNECTING}, {"Connected", DRBD_CONNECTED},
    {"VerifyS", DRBD_CONNECTED},         {"VerifyT", DRBD_CONNECTED},
    {"StartingSyncS", DRBD_SYNC_SOURCE}, {"WFBitMapS", DRBD_SYNC_SOURCE},
    {"SyncSource", DRBD_SYNC_SOURCE},    {"PausedSyncS", DRBD_SYNC_SOURCE},
    {"Ahead", DRBD_SYNC_SOURCE},         {"StartingSyncT", DRBD_SYNC_TARGET},
    {"WFBitMapT", DRBD_SYNC_TARGET},     {"WFSyncUUID", DRBD_SYNC_TARGET},
    {"SyncTarget", DRBD_SYNC_TARGET},    {"PausedSyncT", DRBD_SYNC_TARGET},
    {"Behind", DRBD_SYNC_TARGET},        {NULL, 0},
};

static const struct word disks[] = {
    {"Diskless", DRBD_DISKLESS},         {"Attaching", DRBD_DISKLESS},
    {"Failed", DRBD_DISKLESS},           {"Negotiating", DRBD_DISKLESS},
    {"Inconsistent", DRBD_INCONSISTENT}, {"Outdated", DRBD_OUTDATED},
    {"DUnknown", DRBD_UNKNOWN},          {"Consistent", DRBD_CONSISTENT},
    {"UpToDate", DRBD_UP_TO_DATE},       {NULL, 0},
};

static const struct word roles[] = {{"Primary", 1}, {"Secondary", 0}, {"Unknown", 0}, {NULL, 0}};

enum { FLAG_LETTERS = 6, KIB = 1024 };

/* -1 if it has none. */
static int value_of(const struct word *words, struct str text)
{
    for (; words->text; words++)
        if (str_is(text, words->text))
            return words->value;
    return -1;
}

static struct str next_word(struct str *rest)
{
    struct str word;
    while (str_split(rest, ' ', &word))
        if (word.n)
            return word;
    return STR("");
}

/* Empty without the prefix. */
static struct str after(struct str word, struct str prefix)
{
    return str_starts(word, prefix) ? str_make(word.p + prefix.n, word.n - prefix.n) : STR("");
}

static bool read_pair(const struct word *words, struct str text, int ret_values[2])
{
    struct str first;
    if (!str_split(&text, '/', &first))
        return false;
    ret_values[0] = value_of(words, first);
    ret_values[1] = text.p ? value_of(words, text) : -1;
    return ret_values[0] >= 0 && ret_values[1] >= 0;
}

/* " ro:Primary/Unknown ds:UpToDate/DUnknown C s-----", and the line of counters. */
static bool read_device(struct str rest, struct str counters, struct drbd_status *s)
{
    int role[2], disk[2];
    if (!read_pair(roles, after(next_word(&rest), STR("ro:")), role) ||
        !read_pair(disks, after(next_word(&rest), STR("ds:")), disk))
        return false;
    struct str flags = next_word(&rest);
    if (flags.n == 1) /* the protocol, which a StandAlone device lacks */
        flags = next_word(&rest);
    const ptrdiff_t at = str_find(counters, STR(" oos:"));
    int64_t kib;
    if (flags.n != FLAG_LETTERS || (flags.p[0] != 's' && flags.p[0] != 'r') || at < 0)
        return false;
    const struct str last = str_make(counters.p + at, counters.n - (size_t)at);
    if (str_to_i64(after(last, STR(" oos:")), &kib) < 0 || kib < 0 || kib > INT64_MAX / KIB)
        return false;
    s->primary = role[0];
    s->peer_primary = role[1];
    s->disk = (enum drbd_disk)disk[0];
    s->peer_disk = (enum drbd_disk)disk[1];
    s->suspended = flags.p[0] == 's';
    s->out_of_sync_bytes = kib * KIB;
    return true;
}

int drbd_status_each(struct str text, drbd_status_fn *fn, void *ctx, struct err *err)
{
    if (text.n && !str_starts(text, STR("version: 8.4.")))
        return err_set(err, E_INVALID, "/proc/drbd is not that of DRBD 8.4");
    for (struct str line; str_split(&text, '\n', &line);) {
        struct str rest = line, counters = STR("");
        const struct str number = next_word(&rest), state = after(next_word(&rest), STR("cs:"));
        if (!state.n)
            continue;
        const int link = value_of(links, state);
        struct drbd_status s = {.link = (enum drbd_link)link, .peer_disk = DRBD_UNKNOWN};
        uint64_t minor = 0;
        bool ok = link >= 0 && str_ends(number, STR(":")) &&
                  str_to_u64(str_make(number.p, number.n - 1), &minor) == 0 && minor <= UINT32_MAX;
        if (ok && !str_is(state, "Unconfigured"))
            ok = str_split(&text, '\n', &counters) && read_device(rest, counters, &s);
        if (!ok)
            return err_set(err, E_INVALID, "/proc/drbd has an unknown line: %.*s",
                           (int)(line.n < 100 ? line.n : 100), line.p);
        fn(ctx, (uint32_t)minor, &s);
    }
    return 0;
}

struct search {
    uint32_t minor;
    struct drbd_status found;
};

static void match(void *ctx, uint32_t minor, const struct drbd_status *status)
{
    struct search *search = ctx;
    if (minor == search->minor)
        search->found = *status;
}

int drbd_status_find(struct str text, uint32_t minor, struct drbd_status *ret_status,
                     struct err *err)
{
    struct search search = {.minor = minor};
    const int rc = drbd_status_each(text, match, &search, err);
    if (rc == 0)
        *ret_status = search.found;
    return rc;
}
