/* See snippet.h. */
#include "controlplane/controllers/ingress/snippet.h"

#include <ctype.h>

/* Variables that identify a client, unless NEUTRAL_HEADERS has them. */
#define CLIENT_VARIABLES                                                                        \
    "remote_* binary_remote_addr realip_* proxy_protocol_* proxy_add_x_forwarded_for cookie_* " \
    "arg_* ssl_client_* geoip* invalid_referer secure_link http_* the_real_ip"
#define NEUTRAL_HEADERS \
    "http_host http_origin http_user_agent http_accept* http_upgrade http_access_control_*"
#define SCHEME_VARIABLES \
    "scheme pass_access_scheme https server_port ssl_protocol http_x_forwarded_proto"

static void skip(struct str *text, size_t n)
{
    n = n < text->n ? n : text->n;
    *text = str_make(text->p + n, text->n - n);
}

static void skip_line(struct str *text)
{
    const ptrdiff_t end = str_find_byte(*text, '\n');
    skip(text, end < 0 ? text->n : (size_t)end);
}

static struct str take_quoted(struct str *text)
{
    size_t n = 1;
    while (n < text->n && text->p[n] != text->p[0])
        n += text->p[n] == '\\' && n + 1 < text->n ? 2 : 1;
    const struct str word = str_make(text->p + 1, n - 1);
    skip(text, n + 1);
    return word;
}

static struct str take_word(struct str *text)
{
    const char *p = text->p;
    size_t n = 0;
    if (*p == '"' || *p == '\'')
        return take_quoted(text);
    while (n < text->n && !isspace((unsigned char)p[n]) && p[n] != ';' && p[n] != '{')
        n += n + 1 < text->n && (p[n] == '\\' || (p[n] == '$' && p[n + 1] == '{')) ? 2 : 1;
    skip(text, n);
    return str_make(p, n);
}

/* Up to and with the brace that ends the block. */
static void skip_lua(struct str *text)
{
    for (size_t depth = 1; depth && text->n;) {
        if (str_starts(*text, STR("--"))) {
            skip_line(text);
        } else if (*text->p == '"' || *text->p == '\'') {
            take_quoted(text);
        } else {
            depth += *text->p == '{';
            depth -= *text->p == '}';
            skip(text, 1);
        }
    }
}

bool snippet_next(struct str *rest, struct directive *ret_directive)
{
    struct directive d = {.kind = DIRECTIVE_SIMPLE, .arguments = STR("")};
    for (size_t i = 0; i < DIRECTIVE_WORDS; i++)
        d.words[i] = STR("");
    while (rest->n && d.kind == DIRECTIVE_SIMPLE &&
           !(d.count && strchr(";}", *rest->p) && *rest->p)) {
        const char c = *rest->p;
        if (c == '#') {
            skip_line(rest);
        } else if (c == '{' || c == '}') {
            d.kind = c == '{' ? DIRECTIVE_BLOCK_START : DIRECTIVE_BLOCK_END;
            skip(rest, 1);
        } else if (c == ';' || isspace((unsigned char)c)) {
            skip(rest, 1);
        } else {
            const struct str word = take_word(rest);
            if (d.count < DIRECTIVE_WORDS)
                d.words[d.count] = word;
            if (!d.count++)
                d.arguments.p = rest->p;
            d.arguments.n = (size_t)(rest->p - d.arguments.p);
        }
    }
    if (d.kind == DIRECTIVE_BLOCK_START && str_ends(d.words[0], STR("_lua_block"))) {
        skip_lua(rest);
        d.kind = DIRECTIVE_SIMPLE;
        d.arguments.n = (size_t)(rest->p - d.arguments.p);
    }
    if (!d.count && d.kind == DIRECTIVE_SIMPLE)
        return false;
    *ret_directive = d;
    return true;
}

struct str snippet_unescape(struct arena *a, struct str word)
{
    char *to = arena_alloc(a, word.n + 1);
    size_t n = 0;
    if (!to)
        return STR("");
    for (size_t i = 0; i < word.n; i++) {
        i += word.p[i] == '\\' && i + 1 < word.n && strchr("\"'\\", word.p[i + 1]);
        to[n++] = word.p[i];
    }
    to[n] = 0;
    return str_make(to, n);
}

struct scan {
    struct arena *a;
    struct restriction out;
    enum restriction_kind scope;
    size_t depth, location_depth, if_depth; /* the last two: of the open block, or 0 */
    struct directive location;
    bool location_listed;
    bool tests_client; /* some condition so far; later ones may test what it has set */
    bool tests_scheme; /* the open condition */
};

static void read_condition(struct scan *s, struct str text)
{
    struct str before;
    s->tests_scheme = false;
    while (str_split(&text, '$', &before) && text.p) {
        struct str name = {text.p + str_starts(text, STR("{")), 0};
        while (name.p + name.n < text.p + text.n &&
               (isalnum((unsigned char)name.p[name.n]) || name.p[name.n] == '_'))
            name.n++;
        if (matches_any(name, SCHEME_VARIABLES))
            s->tests_scheme = true;
        else if (matches_any(name, CLIENT_VARIABLES) && !matches_any(name, NEUTRAL_HEADERS))
            s->tests_client = true;
    }
}

static bool restricts(const struct scan *s, const struct directive *d)
{
    const struct str name = d->words[0], first = d->words[1];
    if (matches_any(name, "access_by_lua* *rewrite_by_lua* content_by_lua* ssl_certificate_by_lua* "
                          "ssl_client_hello_by_lua*"))
        return str_ends(name, STR("_file")) ||
               matches_any(d->arguments, "*exit* *redirect* *require* *ngx.exec* *ngx.status* "
                                         "*ngx.say* *ngx.print* *dofile* *error(* *assert(*");
    if (str_is(name, "return") && matches_any(first, "4* 5*"))
        return true;
    if (matches_any(name, "return rewrite proxy_pass"))
        return s->if_depth && s->tests_client;
    if (str_is(name, "ssl_protocols"))
        return !matches_any(d->arguments, "*TLSv1.2*");
    if (matches_any(name, "auth_request_set auth_delay") || str_eq_nocase(first, STR("off")))
        return false;
    return matches_any(name, "deny internal limit_except include auth_* ssl_verify_client "
                             "ssl_reject_handshake secure_link* modsecurity* app_protect_enable "
                             "*_ssl_verify js_access js_content perl");
}

static void add_location(struct scan *s)
{
    const struct directive *d = &s->location;
    struct str path = d->words[d->count > 2 ? 2 : 1];
    struct str modifier = d->count > 2 ? d->words[1] : str_make(path.p, 0);
    while (d->count <= 2 && path.n && strchr("=~*^", *path.p)) { /* as in "=/x" */
        modifier.n++;
        skip(&path, 1);
    }
    if (!s->out.locations)
        s->out.locations = json_new(s->a, JSON_ARRAY);
    struct json *location = json_append(s->a, s->out.locations, json_new(s->a, JSON_OBJECT));
    json_set_str(s->a, location, "modifier", modifier);
    json_set_str(s->a, location, "path", snippet_unescape(s->a, path));
    s->location_listed = true;
}

static void read_directive(struct scan *s, const struct directive *d)
{
    /* A named location is entered only from a directive that is judged by itself. */
    if (s->location_depth && (s->location_listed || str_starts(s->location.words[1], STR("@"))))
        return;
    if (!restricts(s, d)) {
        if (s->if_depth && s->tests_scheme && s->out.kind == RESTRICTS_NOTHING &&
            matches_any(d->words[0], "return rewrite") && matches_any(d->arguments, "*https://*"))
            s->out.kind = RESTRICTS_TO_HTTPS;
    } else if (s->location_depth) {
        add_location(s);
    } else if (s->out.kind != RESTRICTS_HOSTS) {
        s->out.kind = s->scope;
        s->out.directive = d->words[0];
    }
}

static void start_block(struct scan *s, const struct directive *d)
{
    s->depth++;
    if (str_is(d->words[0], "location") && !s->location_depth) {
        s->location = *d;
        s->location_depth = s->depth;
        s->location_listed = false;
    } else if (str_is(d->words[0], "if") || str_starts(d->words[0], STR("if("))) {
        read_condition(
            s, str_make(d->words[0].p, (size_t)(d->arguments.p + d->arguments.n - d->words[0].p)));
        s->if_depth = s->if_depth ? s->if_depth : s->depth;
    }
}

static void end_block(struct scan *s)
{
    if (!s->depth) { /* it leaves the block that it was pasted into */
        s->scope = RESTRICTS_HOSTS;
        return;
    }
    if (s->location_depth == s->depth)
        s->location_depth = 0;
    if (s->if_depth == s->depth)
        s->if_depth = 0;
    s->depth--;
}

struct restriction snippet_restriction(struct arena *a, struct str snippet,
                                       enum restriction_kind scope)
{
    struct scan s = {.a = a, .scope = scope};
    struct directive d;
    while (snippet_next(&snippet, &d)) {
        if (d.kind == DIRECTIVE_BLOCK_END)
            end_block(&s);
        else
            read_directive(&s, &d);
        if (d.kind == DIRECTIVE_BLOCK_START)
            start_block(&s, &d);
    }
    return s.out;
}
