/* Links of HTML that is read through a proxy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/frontend/page.h"

/* "/a" becomes "/P/a". */
static void seen(void *ctx, struct str url, struct buf *out)
{
    (void)ctx;
    if (url.p[0] == '/')
        buf_puts(out, "/P");
    buf_append_str(out, url);
}

static void must(const char *in, const char *want)
{
    for (size_t piece = 1; piece <= strlen(in); piece += piece) {
        struct page p;
        struct buf out CLEANUP_BUF;
        buf_init(&out, 1 << 20);
        page_init(&p, seen, NULL);
        for (size_t at = 0; at < strlen(in); at += piece)
            page_write(&p, str_make(in + at, strlen(in + at) < piece ? strlen(in + at) : piece), &out);
        page_end(&p, &out);
        assert_string_equal(buf_cstr(&out), want);
        page_done(&p);
    }
}

static void addresses_in_tags_are_those_of_the_proxy(void **state)
{
    (void)state;
    must("<a href=\"/x\">/x</a>", "<a href=\"/P/x\">/x</a>");
    must("<A class=b HREF = '/x?a=1&amp;b'>", "<A class=b HREF = '/P/x?a=1&amp;b'>");
    must("<img src=/x><img src=/y/>", "<img src=/P/x><img src=/P/y/>");
    must("<form method=post action=\"/x\"><link rel=icon href='/i'/>", "<form method=post action=\"/P/x\"><link rel=icon href='/P/i'/>");
    must("<video src=\"/v\" poster=\"/p\">", "<video src=\"/P/v\" poster=\"/P/p\">");
    must("<script src=\"/s.js\"></script><a href=/x>", "<script src=\"/P/s.js\"></script><a href=/P/x>");
}

static void all_else_goes_on_as_it_came(void **state)
{
    static const char *const same[] = {
        "",
        "a < b <3 </> < a href=\"/x\">",
        "<a href=x><a href><a href=><a href=\"\"><p src=\"/x\"><a title=\"/x\" data-href=\"/x\">",
        "<!-- <a href=\"/x\"> --><!doctype html \"/x\"><?xml href=\"/x\"?>",
        "<!--><a title=\"<a href='/x'>\">",
        "<script>if (a</script/.test('<a href=\"/x\">'))",
        "<title><a href=\"/x\"></titles><a href=\"/x\">",
        "</a href=\"/x\">",
        "<averylongnameofatag href=\"/x\"><a averylongnameofan=\"/x\">",
        "<a href=\"unfinished",
    };
    (void)state;
    for (size_t i = 0; i < sizeof same / sizeof same[0]; i++)
        must(same[i], same[i]);
    must("<!----><a href=/x><!-- -- -> --><a href=/x>", "<!----><a href=/P/x><!-- -- -> --><a href=/P/x>");
    must("<script>'<a href=\"/x\">'</SCRIPT ><a href=/x>", "<script>'<a href=\"/x\">'</SCRIPT ><a href=/P/x>");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(addresses_in_tags_are_those_of_the_proxy),
        cmocka_unit_test(all_else_goes_on_as_it_came),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
