/* See http1_normalizer.h. */
#include "lib/net/http/http1_normalizer.h"

#include <ctype.h>

#include "lib/base/limits.h"

#define CRLF STR("\r\n")

void http1_normalizer_init(struct http1_normalizer *n, bool requests)
{
    *n = (struct http1_normalizer){.requests = requests};
    buf_init(&n->line, LIMIT_HEADER_BYTES + CRLF.n);
}

void http1_normalizer_done(struct http1_normalizer *n)
{
    buf_done(&n->line);
}

void http1_normalizer_trim(struct http1_normalizer *n)
{
    if (buf_len(&n->line) && str_ends(buf_str(&n->line), STR("\n")))
        buf_done(&n->line);
}

void http1_normalizer_expect(struct http1_normalizer *n, enum http1_part part, uint64_t chunk_size)
{
    n->part = part;
    n->chunk_left = chunk_size;
    n->part_bytes = 0;
    n->has_length = false;
}

size_t http1_normalizer_take_data(struct http1_normalizer *n, size_t available)
{
    if (n->part == HTTP1_BODY)
        return available;
    const size_t size = n->chunk_left < available ? (size_t)n->chunk_left : available;
    n->chunk_left -= size;
    return size;
}

static int malformed(struct err *err, const char *what)
{
    return err_set(err, E_SYNTAX, "malformed HTTP message: invalid %s", what);
}

static int is_token_char(int c)
{
    return isalnum(c) || (c && strchr("!#$%&'*+-.^_`|~", c));
}

static int is_visible(int c)
{
    return c > ' ' && c != 0x7f;
}

static int is_authority_char(int c)
{
    return c != '/' && c != '?';
}

static int is_space(int c)
{
    return c == ' ';
}

static struct str take(struct str *text, size_t size)
{
    const struct str taken = str_make(text->p, size);
    *text = str_make(text->p + size, text->n - size);
    return taken;
}

static struct str take_while(struct str *text, int (*matches)(int))
{
    size_t size = 0;
    while (size < text->n && matches((unsigned char)text->p[size]))
        size++;
    return take(text, size);
}

static bool take_prefix(struct str *text, struct str prefix)
{
    return str_starts(*text, prefix) && take(text, prefix.n).n;
}

/* Returns the minor version, at most 1 (RFC 9110, section 2.5), or an error. */
static int take_version(struct str *text, struct err *err)
{
    if (!take_prefix(text, STR("HTTP/")))
        return malformed(err, "start line");
    const struct str minor = take_prefix(text, STR("1.")) ? take_while(text, isdigit) : STR("");
    if (minor.n != 1)
        return err_set(err, E_UNSUPPORTED, "only HTTP/1.1 and HTTP/1.0 are supported");
    return minor.p[0] != '0';
}

/* The parts may point into n->line. */
static int rewrite(struct http1_normalizer *n, struct str first, struct str second,
                   struct http1_line *line, struct err *err)
{
    struct buf text;
    buf_init(&text, n->line.max_bytes);
    buf_append_str(&text, first);
    buf_append_str(&text, second);
    buf_append_str(&text, CRLF);
    buf_done(&n->line);
    n->line = text;
    line->text = buf_str(&n->line);
    return text.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

/* Keeps only `start` of the line. */
static int shorten(struct http1_normalizer *n, struct str start, struct http1_line *line,
                   struct err *err)
{
    if (start.n + CRLF.n == line->text.n && start.p[start.n] == '\r')
        return 0;
    return rewrite(n, start, STR(""), line, err);
}

static int read_request_line(struct str text, struct http1_line *line, struct err *err)
{
    line->method = take_while(&text, is_token_char);
    if (!line->method.n || !take_while(&text, is_space).n)
        return malformed(err, "method");
    struct str target = line->target = take_while(&text, is_visible);
    if (!take_while(&text, is_space).n)
        return malformed(err, "request target");
    const int minor = take_version(&text, err);
    if (minor < 0 || text.n)
        return minor < 0 ? minor : malformed(err, "request line");
    if (take_while(&target, isalpha).n && take_prefix(&target, STR("://"))) {
        line->authority = take_while(&target, is_authority_char);
        line->target = target;
        if (!line->authority.n)
            return malformed(err, "request target");
    }
    line->text = minor ? STR("GET / HTTP/1.1\r\n") : STR("GET / HTTP/1.0\r\n");
    return 0;
}

static int read_status_line(struct http1_normalizer *n, struct str text, struct http1_line *line,
                            struct err *err)
{
    const struct str whole = text;
    const int minor = take_version(&text, err);
    if (minor < 0 || !take_while(&text, is_space).n)
        return minor < 0 ? minor : malformed(err, "status line");
    const struct str version = minor ? STR("HTTP/1.1 ") : STR("HTTP/1.0 ");
    if (whole.n == version.n + text.n && str_starts(whole, version))
        return shorten(n, whole, line, err);
    return rewrite(n, version, text, line, err);
}

static bool repeats_length(struct http1_normalizer *n, struct str text)
{
    const struct str name = STR("content-length:");
    uint64_t length;
    if (text.n <= name.n || !str_eq_nocase(take(&text, name.n), name))
        return false;
    take_while(&text, isblank);
    if (str_to_u64(take_while(&text, isdigit), &length) < 0 || text.n)
        return false;
    const bool repeated = n->has_length && length == n->content_length;
    n->has_length = true;
    n->content_length = length;
    return repeated;
}

/* Another parser might continue an open quoted string on the next line. */
static bool is_chunk_extension(struct str text)
{
    bool quoted = false, escaped = false;
    for (size_t i = 0; i < text.n; i++) {
        const unsigned char c = (unsigned char)text.p[i];
        if (!is_visible(c) && !isblank(c))
            return false;
        quoted ^= c == '"' && !escaped;
        escaped = quoted && !escaped && c == '\\';
    }
    return str_starts(text, STR(";")) && !quoted;
}

static int read_chunk_size(struct http1_normalizer *n, struct str text, struct http1_line *line,
                           struct err *err)
{
    const struct str size = take_while(&text, isxdigit);
    take_while(&text, isblank);
    if (!size.n || (text.n && !is_chunk_extension(text)))
        return malformed(err, "chunk size");
    return shorten(n, size, line, err);
}

static int drop_trailer(struct str text, struct http1_line *line, struct err *err)
{
    line->text.n = 0;
    return take_while(&text, is_token_char).n && take_prefix(&text, STR(":"))
               ? 0
               : malformed(err, "trailer");
}

/* text: the line without its end and trailing whitespace. */
static int read_content(struct http1_normalizer *n, struct str text, struct http1_line *line,
                        struct err *err)
{
    if ((n->part == HTTP1_START_LINE && !text.n) ||
        (n->part == HTTP1_HEADERS && !n->requests && repeats_length(n, text))) {
        line->text.n = 0;
        return 0;
    }
    switch (n->part) {
    case HTTP1_START_LINE:
        n->part = HTTP1_HEADERS;
        return n->requests ? read_request_line(text, line, err)
                           : read_status_line(n, text, line, err);
    case HTTP1_CHUNK_SIZE:
        return read_chunk_size(n, text, line, err);
    case HTTP1_CHUNK_DATA:
        n->part = HTTP1_CHUNK_SIZE;
        return text.n ? malformed(err, "end of chunk") : shorten(n, text, line, err);
    case HTTP1_TRAILERS:
        return text.n ? drop_trailer(text, line, err) : shorten(n, text, line, err);
    default:
        return shorten(n, text, line, err);
    }
}

static int read_line(struct http1_normalizer *n, struct http1_line *line, struct err *err)
{
    const bool bare_lf = !str_ends(line->text, CRLF);
    struct str text = str_make(line->text.p, line->text.n - (bare_lf ? 1 : CRLF.n));
    if ((bare_lf && n->requests && n->part > HTTP1_HEADERS) || str_find_byte(text, '\r') >= 0)
        return malformed(err, "line ending");
    if (text.n && isblank((unsigned char)text.p[0]))
        return malformed(err, "whitespace at the start of a line");
    if (n->part == HTTP1_HEADERS || (n->part == HTTP1_START_LINE && text.n)) {
        n->bare_lf |= bare_lf;
        n->crlf |= !bare_lf;
    }
    while (text.n && isblank((unsigned char)text.p[text.n - 1]))
        text.n--;
    return read_content(n, text, line, err);
}

int http1_normalizer_take_line(struct http1_normalizer *n, struct str *input,
                               struct http1_line *ret_line, struct err *err)
{
    const ptrdiff_t end = str_find_byte(*input, '\n');
    struct http1_line line = {.text = take(input, end < 0 ? input->n : (size_t)end + 1)};
    http1_normalizer_trim(n);
    n->part_bytes += line.text.n;
    if (n->part_bytes > LIMIT_HEADER_BYTES)
        return err_set(err, E_TOO_LARGE, "the headers are too large");
    if (end < 0 || buf_len(&n->line)) {
        buf_append_str(&n->line, line.text);
        line.text = end < 0 ? STR("") : buf_str(&n->line);
    }
    if (n->line.failed)
        return err_set(err, E_NOMEM, "out of memory");
    const int rc = end < 0 ? 0 : read_line(n, &line, err);
    if (rc == 0)
        *ret_line = line;
    return rc;
}
