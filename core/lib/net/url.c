/* See url.h. */
#include "lib/net/url.h"

#include "lib/codec/percent.h"

void url_split(struct str target, struct str *ret_path, struct str *ret_query)
{
    const ptrdiff_t at = str_find_byte(target, '?');
    *ret_path = at < 0 ? target : str_make(target.p, (size_t)at);
    *ret_query = at < 0 ? STR("") : str_make(target.p + at + 1, target.n - (size_t)at - 1);
}

static bool is_unreserved(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '.' || c == '_' || c == '~';
}

static void encode(struct buf *out, struct str s, struct str also_plain)
{
    for (size_t i = 0; i < s.n; i++) {
        if (is_unreserved(s.p[i]) || str_find_byte(also_plain, s.p[i]) >= 0)
            buf_putc(out, s.p[i]);
        else
            buf_printf(out, "%%%02X", (unsigned char)s.p[i]);
    }
}

void url_encode(struct buf *out, struct str s)
{
    encode(out, s, STR(""));
}

/* ---- paths ---- */

struct str url_decode_segment(struct arena *a, struct str segment)
{
    struct str s;
    if (percent_decode(a, segment, false, &s) < 0 || str_find_byte(s, 0) >= 0 ||
        str_find_byte(s, '/') >= 0 || str_is(s, ".") || str_is(s, ".."))
        return str_make(NULL, 0);
    return s;
}

int url_path_decode(struct arena *a, struct str raw, struct str *ret_path, struct err *err)
{
    struct str plain, segment;
    char *out = arena_alloc(a, raw.n + 3);
    size_t n = 0;
    const int rc = out ? percent_decode(a, raw, false, &plain) : -E_NOMEM;
    if (rc == -E_NOMEM)
        return err_set(err, E_NOMEM, "out of memory");
    if (rc < 0 || str_find_byte(plain, 0) >= 0)
        return err_set(err, E_BAD_REQUEST, "the path has an invalid escape");
    for (struct str rest = plain; str_split(&rest, '/', &segment);) {
        if (str_is(segment, "..")) {
            while (n > 0 && out[n - 1] != '/')
                n--;
            n -= n > 0;
        } else if (segment.n && !str_is(segment, ".")) {
            out[n++] = '/';
            memcpy(out + n, segment.p, segment.n);
            n += segment.n;
        }
    }
    if (!n || str_ends(plain, STR("/")))
        out[n++] = '/';
    out[n] = 0;
    *ret_path = str_make(out, n);
    return 0;
}

void url_path_encode(struct buf *out, struct str path)
{
    encode(out, path, STR("/$&+,:;=@"));
}

/* ---- queries ---- */

static bool decode_param(struct arena *a, struct str pair, struct url_param *ret)
{
    struct str value = pair, name;
    return str_find_byte(pair, ';') < 0 && str_split(&value, '=', &name) &&
           percent_decode(a, name, true, &ret->name) == 0 &&
           percent_decode(a, value, true, &ret->value) == 0;
}

int url_query_parse(struct arena *a, struct str text, struct url_query *ret_query, struct err *err)
{
    struct url_query q = {.text = text};
    size_t room = 1;
    for (size_t i = 0; i < text.n && room < URL_PARAMS; i++)
        room += text.p[i] == '&';
    if (text.n && !(q.params = arena_alloc(a, room * sizeof *q.params)))
        return err_set(err, E_NOMEM, "out of memory");
    for (struct str pair; text.n && str_split(&text, '&', &pair);) {
        if (!pair.n)
            continue;
        if (q.count == room)
            return err_set(err, E_LIMIT, "more than %d query parameters", URL_PARAMS);
        if (decode_param(a, pair, &q.params[q.count]))
            q.count++;
        else
            q.dropped = true;
    }
    if (q.dropped && a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    *ret_query = q;
    return 0;
}

struct str url_query_get(const struct url_query *q, const char *name)
{
    for (size_t i = 0; i < q->count; i++)
        if (str_is(q->params[i].name, name))
            return q->params[i].value;
    return str_make(NULL, 0);
}

bool url_query_flag(const struct url_query *q, const char *name)
{
    const struct str value = url_query_get(q, name);
    return value.p && !str_is(value, "0") && !str_eq_nocase(value, STR("false"));
}

int url_query_int(const struct url_query *q, const char *name, int64_t *value, struct err *err)
{
    const struct str text = url_query_get(q, name);
    if (!text.p)
        return 0;
    const bool plus = text.n > 1 && text.p[0] == '+' && text.p[1] != '-';
    if (str_to_i64(str_make(text.p + plus, text.n - plus), value) < 0)
        return err_set(err, E_BAD_REQUEST, "%s: Invalid value: \"%.200s\": must be an integer",
                       name, text.p);
    return 1;
}

struct str url_query_find(struct arena *a, struct str text, const char *name)
{
    struct url_param param;
    for (struct str pair; text.n && str_split(&text, '&', &pair);)
        if (pair.n && decode_param(a, pair, &param) && str_is(param.name, name))
            return param.value;
    return str_make(NULL, 0);
}

void url_query_append(struct buf *target, const char *name, struct str value)
{
    buf_putc(target, str_find_byte(buf_str(target), '?') < 0 ? '?' : '&');
    buf_printf(target, "%s=", name);
    url_encode(target, value);
}
