/* Untidy messages that the proxy passes on in a tidy form, and ambiguous ones that it refuses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/lib/ingress_world.h"

#define HOST         " HTTP/1.1\r\nHost: h\r\n"
#define OK           "HTTP/1.1 200 OK\r\n"
#define CHUNKED      "Transfer-Encoding: chunked\r\n\r\n"
#define UPLOAD       "POST /" HOST CHUNKED
#define UPGRADE      "Connection: upgrade\r\nUpgrade: "
#define LAST         "0\r\n\r\n"
#define SETTINGS     "\0\0\0\4\0\0\0\0\0"
#define COUNT(array) (sizeof(array) / sizeof(array)[0])
enum { CLIENT = 0, SERVER = 2, TEXT_BYTES = 1 << 20, MANY = 900 };

static struct ingress g;
static struct buf received[SOCKETS], text;

static void record(int fd, struct str bytes)
{
    buf_append_str(&received[fd], bytes);
}

static void begin(void)
{
    world_begin(&g);
    world.written = record;
    buf_init(&text, TEXT_BYTES);
    for (int fd = 0; fd < SOCKETS; fd++)
        buf_init(&received[fd], TEXT_BYTES);
}

static void end(void)
{
    world_end(&g);
    buf_done(&text);
    for (int fd = 0; fd < SOCKETS; fd++)
        buf_done(&received[fd]);
    assert_int_equal(mem_live_count(), 0);
}

static size_t occurrences(int fd, const char *part)
{
    const struct str all = buf_str(&received[fd]);
    size_t count = 0;
    for (size_t i = 0; i < all.n; i++)
        count += str_starts(str_make(all.p + i, all.n - i), str_of(part));
    return count;
}

struct row {
    const char *sent, *part;
};

/* Sends each row whole and byte by byte. Checks whether `to` gets its part. */
static void check(const struct row *rows, size_t count, int from, int to, bool wanted)
{
    for (size_t i = 0; i < 2 * count; i++) {
        const struct str sent = str_of(rows[i / 2].sent);
        const size_t size = i % 2 ? 1 : sent.n;
        begin();
        step(&g, ' ', CLIENT, from == SERVER ? STR("POST /" HOST "\r\n") : STR(""));
        for (size_t at = 0; at < sent.n && world.sockets[from].open; at += size)
            step(&g, ' ', from, str_make(sent.p + at, size));
        if (occurrences(to, rows[i / 2].part) != wanted)
            fail_msg("%s\nled to\n" STR_FMT, sent.p, STR_ARG(buf_str(&received[to])));
        end();
    }
}

static void requests_are_passed(void **state)
{
    static const struct row rows[] = {
        {"LIST /v1" HOST "\r\n", "LIST /v1" HOST},
        {"DESCRIBE /" HOST "\r\n", "DESCRIBE /" HOST},
        {"RPC_IN_DATA /" HOST "\r\n", "RPC_IN_DATA /" HOST},
        {"GET /\xc3\xbc?\xc3\xbc" HOST "\r\n", "GET /%C3%BC?\xc3\xbc" HOST},
        {"GET /a\xa0" HOST "\r\n", "GET /a%A0" HOST},
        {"GET http://o:80/p?q" HOST "\r\n", "GET /p?q HTTP/1.1\r\nHost: o:80\r\n"},
        {"GET HTTPS://h?q HTTP/1.0\r\n\r\n", "GET /?q" HOST},
        {"GET / HTTP/1.0\r\n\r\n", "Host: 10.0.0.1:1\r\n"},
        {"\r\nGET / HTTP/1.2\r\nHost: h\r\n\r\n", "GET /" HOST},
        {"GET / HTTP/1.1\nHost: h\nA:\nB: 1\n\n", HOST "a: \r\nb: 1\r\n"},
        {"PUT /" HOST "Content-Length:\t1\t\r\n\r\nx", "Content-Length: 1\r\n\r\nx"},
        {"GET /" HOST UPGRADE "websocket\r\nContent-Length: 1\r\n\r\nx", "upgrade: websocket"},
        {"GET /" HOST UPGRADE "tcp\r\n" CHUNKED LAST, "upgrade: tcp"},
        {"GET /a HTTP/1.1\nHost: h\n\nGET /second HTTP/1.1\nHost: h\n\n", "GET /second"},
        {UPLOAD "0\r\nContent-Length: 1\r\n\r\n", CHUNKED LAST},
        {UPLOAD "1 \r\nx\r\n0\t\r\nA: 1\r\n\r\n", CHUNKED "1\r\nx\r\n" LAST},
        {UPLOAD "1; a = b/=;c=\"\\\"\"\r\nx\r\n0;\r\n\r\n", CHUNKED "1\r\nx\r\n" LAST},
    };
    (void)state;
    check(rows, COUNT(rows), CLIENT, SERVER, true);
}

static void responses_are_passed(void **state)
{
    static const struct row rows[] = {
        {OK CHUNKED "1  \r\nx\r\n" LAST, CHUNKED "1\r\nx\r\n" LAST},
        {"HTTP/1.1 200\nTransfer-Encoding: chunked\t\n\n1\nx\n0\n\n", CHUNKED "1\r\nx\r\n" LAST},
        {OK "Content-Length: 1\r\ncontent-length:1\r\n\r\nx", "Content-Length: 1\r\n\r\nx"},
        {"HTTP/1.1 103\r\nLink: </a>\r\n\r\n" OK "\r\n", "103 Early Hints\r\nlink: </a>\r\n"},
        {"HTTP/1.2  200  Fine\r\n\r\n", OK},
        {"HTTP/1.0 100 Continue\r\n\r\nHTTP/1.0 200 \r\n\r\n", OK},
    };
    (void)state;
    check(rows, COUNT(rows), SERVER, CLIENT, true);
}

/* /a needs a password. */
static void no_form_bypasses_a_route(void **state)
{
    static const struct row rows[] = {
        {"LIST /a" HOST "\r\n", "1.1 401"},
        {"GET http://h/a" HOST "\r\n", "1.1 401"},
        {"GET http://h/\xc3\xbc/../a" HOST "\r\n", "1.1 401"},
        {"GET http://h\\a" HOST "\r\n", "1.1 400"},
        {"GET http://h#/a" HOST "\r\n", "1.1 400"},
        {"GET http://u@h/" HOST "\r\n", "1.1 400"},
        {"GET http:///a" HOST "\r\n", "1.1 400"},
        {"GET http:/a" HOST "\r\n", "1.1 400"},
        {"GET http://h/" HOST "Host: o\r\n\r\n", "1.1 400"},
        {"GET /a\t" HOST "\r\n", "1.1 400"},
        {"GET/a /" HOST "\r\n", "1.1 400"},
        {"Delete /" HOST "\r\n", "1.1 400"},
        {"connect /" HOST "\r\n", "1.1 400"},
        {"CONNECT /" HOST "\r\n", "1.1 501"},
    };
    (void)state;
    check(rows, COUNT(rows), CLIENT, CLIENT, true);
}

static void ambiguous_framing_is_refused(void **state)
{
    static const struct row heads[] = {
        {"POST /" HOST "Content-Length: 1\r\n" CHUNKED, "1.1 400"},
        {"POST /" HOST "Content-Length: 1\r\nContent-Length: 1\r\n\r\n", "1.1 400"},
        {"POST /" HOST "Content-Length : 1\r\n\r\n", "1.1 400"},
        {"POST /" HOST "A:\r\n " CHUNKED, "1.1 400"},
        {"POST /" HOST "A: 1\r" CHUNKED, "1.1 400"},
        {"POST /" HOST " \r\n" CHUNKED, "1.1 400"},
        {"POST / HTTP/1.0\r\n" CHUNKED, "1.1 400"},
        {"GET /a" HOST "A: 1\n\nGET /a" HOST "\r\n", "1.1 401"}, /* only once */
    };
    static const struct row bodies[] = {
        {UPLOAD "1\nx\r\n" LAST, LAST},
        {UPLOAD "1;a\nx\r\n" LAST, LAST},
        {UPLOAD "1;a=\"\r\nx\r\n" LAST, LAST},
        {UPLOAD "1 1\r\nx\r\n" LAST, LAST},
        {UPLOAD "1\r\nx\n" LAST, LAST},
        {UPLOAD "1\r\nx \r\n" LAST, LAST},
        {UPLOAD "10000000000000001\r\nx\r\n" LAST, LAST},
        {UPLOAD "0\r\n\n", LAST},
        {UPLOAD "0\r\nGET /a" HOST "\r\n", LAST},
    };
    static const struct row responses[] = {
        {OK "Content-Length: 1\r\nContent-Length: 2\r\n\r\n", "1.1 502"},
        {OK "Content-Length: 1\r\n" CHUNKED, "1.1 502"},
    };
    (void)state;
    check(heads, COUNT(heads), CLIENT, CLIENT, true);
    check(bodies, COUNT(bodies), CLIENT, SERVER, false);
    check(responses, COUNT(responses), SERVER, CLIENT, true);
}

static void send_repeated(int fd, struct str first, struct str repeated, int count, struct str last)
{
    buf_clear(&text);
    buf_append_str(&text, first);
    for (int i = 0; i < count; i++)
        buf_append_str(&text, repeated);
    buf_append_str(&text, last);
    step(&g, ' ', fd, buf_str(&text));
    step(&g, ' ', fd, STR(""));
}

static void many_headers_pass_up_to_the_limit(void **state)
{
    (void)state;
    begin();
    send_repeated(CLIENT, STR("GET /" HOST), STR("Cookie: a=1\r\n"), MANY, STR("\r\n"));
    assert_int_equal(occurrences(SERVER, "a=1"), MANY);
    send_repeated(SERVER, STR(OK), STR("A: 1\r\n"), MANY, STR(CHUNKED LAST));
    assert_int_equal(occurrences(CLIENT, "a: 1"), MANY);
    send_repeated(CLIENT, STR("GET /" HOST), STR("A: 1\r\n"), HTTP_LENIENT_HEADER_COUNT,
                  STR("\r\n"));
    assert_int_equal(occurrences(CLIENT, "1.1 431"), 1);
    end();
}

/* HPACK neither indexes nor compresses this field, "authorization: <<<". 900 take 0x1518 bytes. */
static void many_headers_pass_over_http2(void **state)
{
    const struct str field = STR("\x0f\x08\3<<<");
    (void)state;
    begin();
    send_repeated(CLIENT,
                  STR("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" SETTINGS
                      "\0\x15\x21\1\5\0\0\0\1\x82\x86\4\2/2\1\1h"),
                  field, MANY, STR(""));
    assert_int_equal(occurrences(SERVER, "<<<"), MANY);
    send_repeated(SERVER, STR(SETTINGS "\0\x15\x20\1\4\0\0\0\1\x88\0\1a\3 1 "), field, MANY,
                  STR(""));
    assert_int_equal(occurrences(CLIENT, "<<<"), MANY);
    send_repeated(SERVER, STR("\0\x15\x18\1\5\0\0\0\1"), field, MANY, STR(""));
    assert_int_equal(occurrences(CLIENT, "<<<"), 2 * MANY);
    end();
}

#define HEADERS(size, flags) "\0\0" size "\1" flags "\0\0\0\1"
#define DATA                 "\0\0\1\0\0\0\0\0\1x"

static void responses_of_http2_backends_are_validated(void **state)
{
    const struct {
        struct str frames;
        const char *part;
    } rows[] = {
        {STR(HEADERS("\1", "\4") "\x88" DATA HEADERS("\11", "\5") "\0\1t\1v\x0f\x2a\1x"),
         "x\r\n0\r\nt: v\r\n\r\n"},
        {STR(HEADERS("\5", "\4") "\10\003103"), "1.1 103"},
        {STR(HEADERS("\15", "\5") "\x88\0\7upgrade\2h2"), OK},
        {STR(HEADERS("\5", "\4") "\10\003101"), "1.1 502"},
        {STR(HEADERS("\5", "\5") "\10\003103"), "1.1 502"},
        {STR(HEADERS("\2", "\4") "\x88\x89"), "1.1 502"},
        {STR(HEADERS("\2", "\4") "\x88\x84"), "1.1 502"},
        {STR(HEADERS("\5", "\4") "\0\1t\1v"), "1.1 502"},
        {STR(HEADERS("\10", "\4") "\x88\0\1t\3v\nw"), "1.1 502"},
        {STR(HEADERS("\7", "\4") "\x88\0\2t \1v"), "1.1 502"},
        {STR(HEADERS("\11", "\4") "\x88\x0f\x0d\0011\x0f\x0d\0012"), "1.1 502"},
        {STR(DATA), "1.1 502"},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        begin();
        step(&g, ' ', CLIENT, STR("POST /2" HOST "\r\n"));
        step(&g, ' ', SERVER, STR(SETTINGS));
        step(&g, ' ', SERVER, rows[i].frames);
        if (occurrences(CLIENT, rows[i].part) != 1)
            fail_msg("row %zu led to " STR_FMT, i, STR_ARG(buf_str(&received[CLIENT])));
        end();
    }
}

static void interim_responses_are_bounded_and_need_http_1_1(void **state)
{
    (void)state;
    for (int minor = 0; minor < 2; minor++) {
        begin();
        step(&g, ' ', CLIENT, minor ? STR("GET /" HOST "\r\n") : STR("GET / HTTP/1.0\r\n\r\n"));
        send_repeated(SERVER, STR(""), STR("HTTP/1.1 102\r\n\r\n"), MANY, STR(OK "\r\n"));
        assert_in_range(occurrences(CLIENT, "1.1 102"), minor, minor ? MANY / 2 : 0);
        assert_int_equal(occurrences(CLIENT, OK), 1);
        end();
    }
}

static void each_chunk_of_a_long_body_may_have_an_extension(void **state)
{
    (void)state;
    begin();
    send_repeated(CLIENT, STR(UPLOAD), STR("1;chunk-signature=0123456789\r\nx\r\n"), 3000,
                  STR(LAST));
    assert_int_equal(occurrences(SERVER, LAST), 1);
    end();
}

static void a_response_arrives_although_the_backend_has_refused_the_body(void **state)
{
    (void)state;
    begin();
    step(&g, ' ', CLIENT, STR("POST /" HOST "Content-Length: 9999999\r\n\r\n"));
    step(&g, 'w', SERVER, STR("HTTP/1.1 413 No\r\nContent-Length: 0\r\n\r\n"));
    world.sockets[SERVER].ended = true;
    step(&g, 'b', CLIENT, STR(""));
    assert_int_equal(occurrences(CLIENT, "1.1 413"), 1);
    end();
}

static void an_endpoint_that_timed_out_or_responded_gets_no_retry(void **state)
{
    static const struct {
        char step;
        const char *response, *status;
        size_t requests; /* to two endpoints */
    } rows[] = {
        {'t', "", "1.1 504", 2},           {' ', OK "Content-Length: 1\r\n" CHUNKED, "1.1 502", 2},
        {'e', "HTTP/1.1 2", "1.1 502", 2}, {'e', "HTTP/1.1 102\r\n\r\n", "1.1 502", 2},
        {'e', "", "1.1 502", 3},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        begin();
        step(&g, ' ', CLIENT, STR("GET /" HOST "\r\n"));
        for (size_t n = 0; n < rows[i].requests; n++) {
            assert_int_equal(g.exchanges, 1);
            step(&g, rows[i].step, SERVER + !world.sockets[SERVER].open, str_of(rows[i].response));
        }
        assert_int_equal(occurrences(CLIENT, rows[i].status), 1);
        end();
    }
}

static void the_only_endpoint_gets_a_retry_if_its_connection_was_stale(void **state)
{
    const struct str one = STR("[{\"ports\":{\"\":1},\"addresses\":[[\"10.0.0.1\"]]}]");
    (void)state;
    for (const char *what = "et "; *what; what++) {
        begin();
        assert_int_equal(endpoints_put(&g, STR("s"), one), 0);
        step(&g, ' ', CLIENT, STR("GET /" HOST "\r\nGET /second" HOST "\r\n"));
        step(&g, ' ', SERVER, STR(OK CHUNKED LAST));
        assert_int_equal(occurrences(SERVER, "/second"), 1);
        step(&g, *what, SERVER, *what == ' ' ? STR("malformed\r\n") : STR(""));
        assert_int_equal(g.exchanges, *what == 'e');
        end();
    }
}

static void refusals_have_a_reason(void **state)
{
    static const struct {
        const char *request, *response, *status, *reason;
    } rows[] = {
        {"get /" HOST "\r\n", NULL, ":400,", "upper case"},
        {"GET /b/..;/c" HOST "\r\n", NULL, ":400,", "dot segment"},
        {"GET / HTTP/1.1\r\nHost: \xc3\xa9\r\n\r\n", NULL, ":400,", "ASCII"},
        {"GET /100%" HOST "\r\n", NULL, ":400,", "escape"},
        {"GET /../x" HOST "\r\n", NULL, ":400,", "above the root"},
        {"GET /a b" HOST "\r\n", NULL, ":400,", "malformed"},
        {"GET /" HOST "A:\r\n b\r\n\r\n", NULL, ":400,", "malformed"},
        {"PUT /" HOST "Content-Length: 1\r\n" CHUNKED, NULL, ":400,", "malformed"},
        {UPLOAD "1 1\r\n", NULL, ":400,", "malformed"},
        {"POST /" HOST "\r\n", OK "Content-Length: 1\r\n" CHUNKED, ":502,", "malformed"},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        begin();
        LIST_OF(g.listeners.next, struct listener, link)->log = true;
        step(&g, ' ', CLIENT, str_of(rows[i].request));
        if (rows[i].response)
            step(&g, ' ', SERVER, str_of(rows[i].response));
        const char *log = buf_cstr(&g.log.lines);
        if (!strstr(log, rows[i].status) || !strstr(log, rows[i].reason) || strstr(log, "\n{"))
            fail_msg("row %zu logged %s", i, log);
        /* In the middle of a body, the connection is closed without a response. */
        const bool in_body = str_starts(str_of(rows[i].request), STR(UPLOAD));
        assert_int_equal(occurrences(CLIENT, rows[i].reason),
                         cstr_eq(rows[i].status, ":400,") && !in_body);
        buf_done(&g.log.lines);
        end();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(requests_are_passed),
        cmocka_unit_test(responses_are_passed),
        cmocka_unit_test(no_form_bypasses_a_route),
        cmocka_unit_test(ambiguous_framing_is_refused),
        cmocka_unit_test(many_headers_pass_up_to_the_limit),
        cmocka_unit_test(many_headers_pass_over_http2),
        cmocka_unit_test(responses_of_http2_backends_are_validated),
        cmocka_unit_test(interim_responses_are_bounded_and_need_http_1_1),
        cmocka_unit_test(each_chunk_of_a_long_body_may_have_an_extension),
        cmocka_unit_test(a_response_arrives_although_the_backend_has_refused_the_body),
        cmocka_unit_test(an_endpoint_that_timed_out_or_responded_gets_no_retry),
        cmocka_unit_test(the_only_endpoint_gets_a_retry_if_its_connection_was_stale),
        cmocka_unit_test(refusals_have_a_reason),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
