/*
 * See page.h. One byte after another, as browsers read tags (WHATWG HTML, 13.2.5):
 *
 *   TEXT --<--> OPEN --name--> NAME --space--> GAP --name--> ATTRIBUTE --=--> EQUALS --> VALUE --> GAP
 *                 \--!--> BANG --!----> COMMENT --end of it--> TEXT          `>` outside of quotes -> TEXT,
 *                          \--------> DECLARATION -->--> TEXT                or RAW behind <script> and the like
 */
#include "controlplane/frontend/page.h"

enum state { TEXT, OPEN, BANG, COMMENT, DECLARATION, NAME, GAP, ATTRIBUTE, EQUALS, VALUE, RAW };

/* What holds addresses (HTML 4, index of attributes; HTML, index of attributes). */
static const struct {
    const char *tag, *attributes;
} addresses[] = {
    {"a", " href "},
    {"applet", " codebase "},
    {"area", " href "},
    {"audio", " src "},
    {"base", " href "},
    {"blockquote", " cite "},
    {"body", " background "},
    {"button", " formaction "},
    {"del", " cite "},
    {"embed", " src "},
    {"form", " action "},
    {"frame", " longdesc src "},
    {"head", " profile "},
    {"html", " manifest "},
    {"iframe", " longdesc src "},
    {"img", " longdesc src usemap "},
    {"input", " formaction src usemap "},
    {"ins", " cite "},
    {"link", " href "},
    {"object", " classid codebase data usemap "},
    {"q", " cite "},
    {"script", " src "},
    {"source", " src "},
    {"video", " poster src "},
};

/* Their content has no tags but their own end. */
static const char *const raw[] = {"script", "style", "textarea", "title", "iframe", "noembed", "noframes", "xmp"};

void page_init(struct page *p, void (*seen)(void *ctx, struct str url, struct buf *out), void *ctx)
{
    *p = (struct page){.seen = seen, .ctx = ctx};
    buf_init(&p->url, PAGE_URL);
}

void page_done(struct page *p)
{
    buf_done(&p->url);
}

static bool is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\n' || c == '\r' || c == '\f';
}

static bool is_letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

static char lower(char c)
{
    return c >= 'A' && c <= 'Z' ? (char)(c + 'a' - 'A') : c;
}

/* A name that is too long becomes one that nothing has. */
static void extend(char name[PAGE_NAME], char c)
{
    size_t n = strlen(name);
    if (n == PAGE_NAME - 1)
        name[0] = '?';
    else
        name[n] = lower(c), name[n + 1] = 0;
}

static bool holds_address(const struct page *p)
{
    char word[PAGE_NAME + 2];
    size_t n = strlen(p->attribute);
    word[0] = ' ';
    memcpy(word + 1, p->attribute, n);
    word[n + 1] = ' ';
    word[n + 2 > sizeof word - 1 ? sizeof word - 1 : n + 2] = 0;
    for (size_t i = 0; i < sizeof addresses / sizeof addresses[0] && n && !p->closing; i++)
        if (cstr_eq(addresses[i].tag, p->tag))
            return strstr(addresses[i].attributes, word);
    return false;
}

static bool is_raw(const struct page *p)
{
    for (size_t i = 0; i < sizeof raw / sizeof raw[0] && !p->closing; i++)
        if (cstr_eq(raw[i], p->tag))
            return true;
    return false;
}

static void tag_end(struct page *p)
{
    p->state = is_raw(p) ? RAW : TEXT;
    p->matched = 0;
}

static void value_end(struct page *p, struct buf *out)
{
    if (buf_len(&p->url))
        p->seen(p->ctx, buf_str(&p->url), out);
    buf_clear(&p->url);
}

/* The byte goes on, unless it belongs to an address. An address that is too long goes on as it is. */
static void value_byte(struct page *p, char c, struct buf *out)
{
    if (!holds_address(p)) {
        buf_putc(out, c);
        return;
    }
    if (buf_len(&p->url) == PAGE_URL - 1) {
        buf_append_str(out, buf_str(&p->url));
        buf_clear(&p->url);
        p->attribute[0] = 0;
        buf_putc(out, c);
    } else
        buf_putc(&p->url, c);
}

static void attribute_begin(struct page *p, char c)
{
    p->attribute[0] = 0;
    extend(p->attribute, c);
    p->state = ATTRIBUTE;
}

/* Within a tag, outside of values. */
static void tag_byte(struct page *p, char c)
{
    if (c == '>')
        tag_end(p);
    else if (is_space(c) || c == '/')
        p->state = GAP;
    else if (p->state == NAME)
        extend(p->tag, c);
    else if (p->state == ATTRIBUTE && c != '=')
        extend(p->attribute, c);
    else if (c == '=' && p->attribute[0])
        p->state = EQUALS;
    else
        attribute_begin(p, c);
}

static void open_byte(struct page *p, char c)
{
    p->tag[0] = p->attribute[0] = 0;
    if (c == '/' && !p->closing)
        p->closing = true;
    else if (is_letter(c)) {
        p->state = NAME;
        extend(p->tag, c);
    } else if (c == '!' && !p->closing) {
        p->state = BANG;
        p->matched = 0;
    } else
        p->state = c == '?' || (p->closing && c != '>') ? DECLARATION : TEXT;
}

static void comment_byte(struct page *p, char c)
{
    if (c == '>' && p->matched >= 2)
        p->state = TEXT;
    p->matched = c == '-' ? p->matched + 1 : 0;
}

static void bang_byte(struct page *p, char c)
{
    if (c == '-' && ++p->matched == 2)
        p->state = COMMENT;
    else if (c != '-')
        p->state = c == '>' ? TEXT : DECLARATION;
}

/* "</script" and then what ends a name. */
static void raw_byte(struct page *p, char c)
{
    const size_t n = strlen(p->tag) + 2;
    if (p->matched == n && (is_space(c) || c == '/' || c == '>')) {
        p->closing = true;
        p->attribute[0] = 0;
        p->state = GAP;
        tag_byte(p, c);
        return;
    }
    const char want = p->matched == 0 ? '<' : p->matched == 1 ? '/' : p->matched < n ? p->tag[p->matched - 2] : 0;
    p->matched = want && lower(c) == want ? p->matched + 1 : c == '<';
}

static void equals_byte(struct page *p, char c, struct buf *out)
{
    if (is_space(c) || c == '>') {
        buf_putc(out, c);
        if (c == '>')
            tag_end(p);
        return;
    }
    p->state = VALUE;
    p->quote = c == '"' || c == '\'' ? c : 0;
    if (p->quote)
        buf_putc(out, c);
    else
        value_byte(p, c, out);
}

static void in_value(struct page *p, char c, struct buf *out)
{
    const bool ends = p->quote ? c == p->quote : is_space(c) || c == '>';
    if (!ends) {
        value_byte(p, c, out);
        return;
    }
    value_end(p, out);
    buf_putc(out, c);
    p->attribute[0] = 0;
    p->state = GAP;
    if (c == '>' && !p->quote)
        tag_end(p);
}

static void one(struct page *p, char c, struct buf *out)
{
    if (p->state == EQUALS) {
        equals_byte(p, c, out);
        return;
    }
    if (p->state == VALUE) {
        in_value(p, c, out);
        return;
    }
    buf_putc(out, c);
    switch ((enum state)p->state) {
    case OPEN:
        open_byte(p, c);
        break;
    case BANG:
        bang_byte(p, c);
        break;
    case COMMENT:
        comment_byte(p, c);
        break;
    case DECLARATION:
        p->state = c == '>' ? TEXT : DECLARATION;
        break;
    case RAW:
        raw_byte(p, c);
        break;
    default:
        tag_byte(p, c);
    }
}

void page_write(struct page *p, struct str bytes, struct buf *out)
{
    while (bytes.n) {
        size_t n = 1;
        if (p->state == TEXT) {
            const char *tag = memchr(bytes.p, '<', bytes.n);
            n = tag ? (size_t)(tag - bytes.p) + 1 : bytes.n;
            buf_append(out, bytes.p, n);
            if (tag) {
                p->state = OPEN;
                p->closing = false;
            }
        } else
            one(p, bytes.p[0], out);
        bytes = str_make(bytes.p + n, bytes.n - n);
    }
}

void page_end(struct page *p, struct buf *out)
{
    buf_append_str(out, buf_str(&p->url));
    buf_clear(&p->url);
}
