/* The HTTP server, as raw bytes and curl see it: pipelining, slow clients, upgrades, TLS. */
#include "https_fixture.h"
#include "tests/lib/needs.h"

/* ---- raw bytes on the plain server ---- */

static int dial(void)
{
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(fx.plain_at.port)};
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    assert_int_equal(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
    return fd;
}

/* Turns the loop until fd has given at least `want` bytes or closed; returns the bytes read. */
static size_t gather(int fd, char *p, size_t want, bool *ret_closed, int turns)
{
    size_t n = 0;
    *ret_closed = false;
    for (int i = 0; i < turns && n < want && !*ret_closed; i++) {
        assert_int_equal(loop_turn(fx.loop, 5), 0);
        ssize_t got = read(fd, p + n, want - n);
        if (got > 0)
            n += (size_t)got;
        else
            *ret_closed = got == 0 || errno == ECONNRESET;
    }
    p[n] = '\0';
    return n;
}

static void put(int fd, const char *text)
{
    assert_int_equal(write(fd, text, strlen(text)), (ssize_t)strlen(text));
}

static void pipelined_requests_are_answered_in_order(void **state)
{
    (void)state;
    char p[4001];
    bool closed;
    int fd = dial();
    put(fd, "POST /1 HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\none"
            "POST /2 HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\ntwo"
            "HEAD /3 HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n");
    gather(fd, p, 4000, &closed, TEST_DEADLINE_MS / 5);
    char *one = strstr(p, "\r\n\r\none"), *two = strstr(p, "\r\n\r\ntwo");
    assert_non_null(one);
    assert_non_null(two);
    assert_true(one < two);
    assert_true(closed);
    assert_non_null(strstr(two, "Connection: close\r\n\r\n"));
    close(fd);
}

static void what_is_not_http_gets_one_answer_and_the_end(void **state)
{
    (void)state;
    static const char *const bad[] = {
        "\x16\x03\x01\x02\x01\x01\x01",
        "GET / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\nTransfer-Encoding: "
        "chunked\r\n\r\n0\r\n\r\n"
        "GET /smuggled HTTP/1.1\r\nHost: h\r\n\r\n",
        "GET / HTTP/1.1\r\nHost : h\r\n\r\nGET /smuggled HTTP/1.1\r\nHost: h\r\n\r\n",
    };
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        char p[4001];
        bool closed;
        size_t begun = fx.begun;
        int fd = dial();
        put(fd, bad[i]);
        gather(fd, p, 4000, &closed, TEST_DEADLINE_MS / 5);
        assert_int_equal(strncmp(p, "HTTP/1.1 400 ", 13), 0);
        assert_null(strstr(p + 5, "HTTP/1.1 "));
        assert_true(closed);
        assert_int_equal(fx.begun, begun);
        close(fd);
    }
}

static void a_client_that_does_not_read_stops_only_itself(void **state)
{
    (void)state;
    int slow = dial();
    size_t begun = fx.begun;
    put(slow, "GET /big HTTP/1.1\r\nHost: h\r\n\r\n");
    for (int i = 0; i < TEST_DEADLINE_MS / 5 && fx.begun == begun; i++)
        assert_int_equal(loop_turn(fx.loop, 5), 0);
    assert_int_equal(ask("GET", "/big", STR("")).bytes, BIG);
    static char p[BIG + 1000];
    bool closed;
    size_t n = gather(slow, p, 100, &closed, TEST_DEADLINE_MS / 5);
    char *start = strstr(p, "\r\n\r\n");
    assert_true(n > 0 && start != NULL);
    size_t left = BIG - (n - (size_t)(start + 4 - p)); /* and once it reads, all of it comes */
    assert_int_equal(gather(slow, p, left, &closed, TEST_DEADLINE_MS / 5), left);
    assert_false(closed);
    close(slow);
    for (int i = 0; i < 10; i++)
        assert_int_equal(loop_turn(fx.loop, 5), 0);
}

static void an_upgrade_hands_over_every_byte(void **state)
{
    (void)state;
    char p[1001];
    bool closed;
    int fd = dial();
    put(fd, "POST /upgrade HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n"
            "Content-Length: 0\r\n\r\nearly");
    size_t n = gather(fd, p, 1000, &closed, 40);
    assert_false(closed);
    assert_int_equal(strncmp(p, "HTTP/1.1 101 ", 13), 0);
    assert_string_equal(p + n - 5, "early");
    put(fd, "later");
    gather(fd, p, 5, &closed, TEST_DEADLINE_MS / 5);
    assert_string_equal(p, "later");
    assert_string_equal(fx.seen_upgraded, "earlylater");
    close(fd);
    for (int i = 0; i < TEST_DEADLINE_MS / 5 && fx.upgraded; i++)
        assert_int_equal(loop_turn(fx.loop, 5), 0);
    assert_null(fx.upgraded);
}

static void an_expected_100_comes_before_the_body(void **state)
{
    (void)state;
    char p[1001];
    bool closed;
    int fd = dial();
    put(fd, "POST /e HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\nExpect: "
            "100-continue\r\nConnection: close\r\n\r\n");
    gather(fd, p, 25, &closed, TEST_DEADLINE_MS / 5);
    assert_string_equal(p, "HTTP/1.1 100 Continue\r\n\r\n");
    put(fd, "hi");
    gather(fd, p, 1000, &closed, 40);
    assert_int_equal(strncmp(p, "HTTP/1.1 200 OK", 15), 0);
    assert_true(closed);
    close(fd);
}

/* Sends a byte a second until the server closes; returns the seconds. */
static int trickle(const char *start)
{
    char p[1001];
    bool closed = false;
    int fd = dial(), seconds = 0;
    put(fd, start);
    gather(fd, p, 1000, &closed, 4);
    for (; !closed && seconds < 300; seconds++) {
        skew_ns += 1000000000;
        if (write(fd, "y", 1) < 0)
            break;
        gather(fd, p, 1000, &closed, 3);
    }
    close(fd);
    for (int i = 0; i < 4; i++)
        assert_int_equal(loop_turn(fx.loop, 1), 0);
    return seconds;
}

static void a_request_that_comes_byte_by_byte_is_cut_off(void **state)
{
    (void)state;
    int head = trickle("GET / HTTP/1.1\r\nX: ");
    int body = trickle("POST /e HTTP/1.1\r\nHost: h\r\nContent-Length: 100000\r\n\r\n");
    assert_in_range(head, 9, 12);
    assert_in_range(body, 29, 32);
}

/* ---- curl ---- */

static void curl(const char *url, const char *option, const char *value, char *ret_text,
                 size_t size)
{
    char path[3][100], bytes[1000];
    int pipes[2];
    size_t n = 0;
    snprintf(path[0], 100, "%s/ca", dir);
    snprintf(path[1], 100, "%s/cert", dir);
    snprintf(path[2], 100, "%s/key", dir);
    assert_int_equal(pipe2(pipes, O_NONBLOCK), 0);
    pid_t pid = fork();
    if (pid == 0) {
        dup2(pipes[1], 1);
        execlp("curl", "curl", "-sS", "--max-time", "120", "--noproxy", "*", "--cacert", path[0],
               "--cert", path[1], "--key", path[2], option, value, url, url, (char *)NULL);
        _exit(127);
    }
    close(pipes[1]);
    for (int i = 0; i < 15000; i++) {
        assert_int_equal(loop_turn(fx.loop, 10), 0);
        ssize_t got = read(pipes[0], bytes, sizeof bytes);
        if (got == 0)
            break;
        for (ssize_t k = 0; k < got; k++)
            if (n + 1 < size)
                ret_text[n++] = bytes[k];
    }
    ret_text[n] = '\0';
    close(pipes[0]);
    int status;
    waitpid(pid, &status, 0);
    assert_int_equal(status, 0);
}

static void curl_is_content_with_both_versions_of_tls(void **state)
{
    (void)state;
    char url[100], text[4000];
    snprintf(url, sizeof url, "https://localhost:%u/me", fx.at.port);
    curl(url, "--tlsv1.3", "--http1.1", text, sizeof text);
    assert_string_equal(text, "adminadmin");
    snprintf(url, sizeof url, "https://127.0.0.1:%u/me", fx.at.port);
    curl(url, "--tls-max", "1.2", text, sizeof text);
    assert_string_equal(text, "adminadmin");
}

/* curl takes up the session of its first connection with the second, where it was given one. */
static void a_client_that_connects_again_keeps_its_certificate(void **state)
{
    (void)state;
    char url[100], text[4000];
    snprintf(url, sizeof url, "https://localhost:%u/me-and-close", fx.at.port);
    curl(url, "--tlsv1.3", "--http1.1", text, sizeof text);
    assert_string_equal(text, "adminadmin");
    curl(url, "--tls-max", "1.2", text, sizeof text);
    assert_string_equal(text, "adminadmin");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pipelined_requests_are_answered_in_order),
        cmocka_unit_test(what_is_not_http_gets_one_answer_and_the_end),
        cmocka_unit_test(a_client_that_does_not_read_stops_only_itself),
        cmocka_unit_test(an_upgrade_hands_over_every_byte),
        cmocka_unit_test(an_expected_100_comes_before_the_body),
        cmocka_unit_test(a_request_that_comes_byte_by_byte_is_cut_off),
        NEEDING(NEED_CURL, cmocka_unit_test(curl_is_content_with_both_versions_of_tls)),
        NEEDING(NEED_CURL, cmocka_unit_test(a_client_that_connects_again_keeps_its_certificate)),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
