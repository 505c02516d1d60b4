/* See disk_selector.h. */
#include "machine/config/disk_selector.h"

#include <ctype.h>
#include <fnmatch.h>

#include "lib/codec/quantity.h"
#include "machine/config/config_check.h"

enum { TOLERANCE_PERCENT = 5, SIZE_MIN_BYTES = 1 << 20, SIZE_TEXT_BYTES = 64 };

static bool take_prefix(struct str *text, struct str prefix)
{
    if (!str_starts(*text, prefix))
        return false;
    *text = str_trim(str_make(text->p + prefix.n, text->n - prefix.n));
    return true;
}

/* "500G", "500GB" or "500 GB". */
static bool parse_size(struct str text, struct quantity *ret_size)
{
    char joined[SIZE_TEXT_BYTES];
    size_t n = 0;
    text.n -= str_ends(text, STR("B"));
    if (text.n > sizeof joined)
        return false;
    for (size_t i = 0; i < text.n; i++)
        if (text.p[i] != ' ' || i + 1 == text.n || !isalpha((unsigned char)text.p[i + 1]))
            joined[n++] = text.p[i];
    return quantity_parse(str_make(joined, n), ret_size, NULL) == 0;
}

/* ">= 500G". A size alone is nominal: no disk has exactly the bytes that its label says. */
static bool add_bound(struct disk_selector *s, struct str text)
{
    struct quantity q;
    bool above = take_prefix(&text, STR(">")), below = !above && take_prefix(&text, STR("<"));
    bool strict = (above || below) && !take_prefix(&text, STR("="));
    if (!parse_size(text, &q) || quantity_value(&q) < SIZE_MIN_BYTES)
        return false;
    uint64_t bytes = (uint64_t)quantity_value(&q);
    uint64_t margin = above || below ? 0 : bytes / 100 * TOLERANCE_PERCENT;
    if (!below && bytes - margin + strict > s->min_bytes)
        s->min_bytes = bytes - margin + strict;
    if (!above && bytes + margin - strict < s->max_bytes)
        s->max_bytes = bytes + margin - strict;
    return s->min_bytes <= s->max_bytes;
}

static const char *take_size(struct disk_selector *s, struct str rest)
{
    for (struct str bound; str_split(&rest, ',', &bound);)
        if (!add_bound(s, str_trim(bound)))
            return "a size like 500G, or bounds in quotes like \">= 100G, < 1T\"";
    return NULL;
}

static const char *take_path(struct disk_selector *s, struct str text)
{
    return str_starts(text, STR("/dev/")) && !memchr(text.p, 0, text.n) &&
                   str_copy(s->path, sizeof s->path, text)
               ? NULL
               : "the path of a disk, like /dev/nvme0n1 or /dev/disk/by-id/NAME";
}

/* As in /dev/disk/by-id, so that either spelling matches. text is trimmed. */
static void normalize(char to[DISK_SELECTOR_TEXT], struct str text)
{
    for (size_t i = 0; i < text.n && i < DISK_SELECTOR_TEXT - 1; i++) {
        unsigned char c = (unsigned char)text.p[i];
        if (c != ' ' || text.p[i - 1] != ' ')
            *to++ = isalnum(c) || c >= 0x80 || (c && strchr("#+-.:=@*?", c)) ? (char)c : '_';
    }
    *to = 0;
}

static const char *take_pattern(char *to, struct str text)
{
    text = str_trim(text);
    if (!text.n || text.n >= DISK_SELECTOR_TEXT)
        return "a string of at most 199 characters; put a number in quotes";
    normalize(to, text);
    return NULL;
}

static const char *take_member(struct disk_selector *s, const struct json *m)
{
    if (str_is(m->key, "path"))
        return take_path(s, json_str(m));
    if (str_is(m->key, "size"))
        return take_size(s, json_str(m));
    if (str_is(m->key, "model"))
        return take_pattern(s->model, json_str(m));
    if (str_is(m->key, "serial"))
        return take_pattern(s->serial, json_str(m));
    return "one of path, size, model, serial";
}

const char *disk_selector_parse(const struct json **at, struct disk_selector *ret_selector)
{
    struct disk_selector s = {.max_bytes = UINT64_MAX};
    const char *expected = NULL;
    if (json_is(*at, JSON_STRING))
        expected = take_path(&s, json_str(*at));
    else if (!json_is(*at, JSON_OBJECT) || !json_count(*at))
        expected = "the path of a disk, or a mapping with path, size, model or serial";
    for (const struct json *m = json_first(*at); m && !expected; m = m->next)
        if ((expected = take_member(&s, m)))
            *at = m;
    if (!expected)
        *ret_selector = s;
    return expected;
}

static bool fits(const char *pattern, const char *text)
{
    char normal[DISK_SELECTOR_TEXT];
    normalize(normal, str_trim(str_of(text)));
    return !pattern[0] || fnmatch(pattern, normal, FNM_CASEFOLD) == 0;
}

bool disk_selector_matches(const struct disk_selector *s, const char *path, uint64_t size_bytes,
                           const char *model, const char *serial)
{
    return (!s->path[0] || cstr_eq(s->path, path)) && size_bytes >= s->min_bytes &&
           size_bytes <= s->max_bytes && fits(s->model, model) && fits(s->serial, serial);
}

const char *config_check_disk_selector(struct config_value *v)
{
    struct disk_selector unused;
    return disk_selector_parse(&v->json, &unused);
}
