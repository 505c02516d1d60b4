/* The rules that the fixes of the kubelet's security advisories enforce. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fake_tls.h"
#include "fake_world.h"
#include "lib/base/log.h"
#include "node/kubelet/containers/spec.h"

enum { TEXT_BYTES = 256 * 1024 };

static struct world w;
static struct arena a;

static int setup(void **state)
{
    (void)state;
    world_init(&w);
    arena_init(&a, 1 << 26);
    fake_tls_peer =
        (struct cert_info){.common_name = "kube-apiserver-kubelet-client", .use = CERT_USE_CLIENT};
    fake_tls_peer_rc = 0;
    world_start_node(&w);
    world_run(&w, 2000);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_done(&w);
    arena_done(&a);
    return mem_live_count() == 0 ? 0 : -1;
}

/* JSON from text with single quotes. */
static const char *quoted(const char *text)
{
    char *copy = arena_strdup(&a, text);
    for (char *at = copy; (at = strchr(at, '\''));)
        *at = '"';
    return copy;
}

static struct json *parse(const char *text)
{
    struct json *tree = NULL;
    assert_int_equal(json_parse(&a, str_of(quoted(text)), NULL, &tree, NULL), 0);
    return tree;
}

static void run(const char *spec)
{
    api_put_pod(&w, "p", quoted(spec));
    world_run(&w, 3000);
}

static const char *request(const char *line, const char *headers)
{
    static char response[TEXT_BYTES];
    const int fd = world_connect(&w);
    const struct str text =
        str_of(arena_printf(&a, "%s HTTP/1.1\r\nHost: n1\r\n%s\r\n", line, headers));
    assert_int_equal(write(fd, text.p, text.n), text.n);
    world_run(&w, 100);
    const ssize_t n = read(fd, response, sizeof response - 1);
    assert_true(n > 0);
    response[n] = 0;
    close(fd);
    world_run(&w, 100);
    return response;
}

/* CVE-2019-11248, CVE-2025-0426 */
static void profiles_and_checkpoints_are_not_served(void **state)
{
    static const char *const lines[] = {"GET /debug/pprof/", "GET /debug/pprof/heap",
                                        "POST /checkpoint/default/p/c"};
    (void)state;
    run("'containers':[{'name':'c','image':'i'}]");
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        fake_tls_peer_rc = -E_NOT_FOUND;
        assert_memory_equal(request(lines[i], ""), "HTTP/1.1 401", 12);
        fake_tls_peer_rc = 0;
        assert_memory_equal(request(lines[i], ""), "HTTP/1.1 404", 12);
    }
}

/* CVE-2020-8551 */
static void unknown_paths_leave_no_metric_and_no_memory(void **state)
{
    enum { REQUESTS = 60 };
    const size_t before = mem_live_count();
    (void)state;
    for (int i = 0; i < REQUESTS; i++) {
        fake_tls_peer_rc = i % 2 ? 0 : -E_NOT_FOUND;
        request(arena_printf(&a, "GET /invented-%d", i), "");
    }
    assert_in_range(mem_live_count(), 0, before + REQUESTS / 3);
    const char *metrics = request("GET /metrics", "");
    assert_non_null(strstr(metrics, "kubelet_"));
    assert_null(strstr(metrics, "invented"));
}

/* CVE-2020-8564, CVE-2019-11250, CVE-2020-8565 */
static void logs_and_events_have_no_credentials(void **state)
{
    static char log[TEXT_BYTES];
    const char *malformed = quoted("{'auths':{'reg.example':{'password':hunter2}}}");
    const int fd = memfd_create("log", MFD_CLOEXEC);
    char encoded[128];
    (void)state;
    log_init("node", fd, LOG_DEBUG);
    base64_encode(encoded, malformed, strlen(malformed));
    api_put(
        &w, "secrets", "default", "s",
        quoted(arena_printf(
            &a, "{'metadata':{'name':'s','namespace':'default'},'data':{'.dockerconfigjson':'%s'}}",
            encoded)));
    w.rt.image_missing = true;
    run("'imagePullSecrets':[{'name':'s'}],'containers':[{'name':'c','image':'reg.example/i'}],"
        "'volumes':[{'name':'t','projected':{'sources':[{'serviceAccountToken':{'path':'t'}}]}}]");
    fake_tls_peer_rc = -E_NOT_FOUND;
    w.api.down = true;
    request("GET /metrics", "Authorization: Bearer hunter2\r\n");
    log_init("node", STDERR_FILENO, LOG_ERR);
    assert_in_range(pread(fd, log, sizeof log - 1, 0), 1, sizeof log - 2);
    close(fd);
    assert_int_equal(rt_count(&w, "image_pull"), 1);
    assert_non_null(strstr(w.rt.files, "token-1"));
    const char *const secrets[] = {"hunter2", encoded, "token-1"};
    for (size_t i = 0; i < sizeof secrets / sizeof secrets[0]; i++) {
        struct fake_request *r;
        assert_null(strstr(log, secrets[i]));
        LIST_EACH (r, &w.api.requests, link)
            assert_false(strstr(r->path, "/events") && strstr(r->body, secrets[i]));
    }
}

/* CVE-2017-1002102 */
static void volumes_that_the_node_writes_are_read_only(void **state)
{
    unsigned count = 0;
    (void)state;
    run("'volumes':[{'name':'a','secret':{'secretName':'x','optional':true}},{'name':'b','"
        "configMap':{'name':'x','optional':true}},"
        "{'name':'c','downwardAPI':{}},{'name':'d','projected':{}}],'containers':[{'name':'c','"
        "image':'i','volumeMounts':["
        "{'name':'a','mountPath':'/v/a','readOnly':false},{'name':'b','mountPath':'/v/"
        "b'},{'name':'c','mountPath':'/v/c'},"
        "{'name':'d','mountPath':'/v/d','subPath':'s'}]}]");
    const struct json *mounts = json_get(parse(rt_container(&w, "c")->spec), "mounts");
    for (const struct json *m = json_first(mounts); m; m = m->next)
        for (const struct json *option = json_first(json_get(m, "options")); option;
             option = option->next)
            count += str_starts(json_path_str(m, "destination"), STR("/v/")) &&
                     str_is(json_str(option), "ro");
    assert_int_equal(count, 4);
}

/* CVE-2021-25749 on Linux: the image's /etc/passwd can give UID 0 to any name, such as "-5". */
static void run_as_non_root_accepts_no_other_spelling_of_root(void **state)
{
    static const char *const users[] = {"5",    "",   "0",  "00", "0:5", ":5",
                                        "root", "-5", "+5", "-0", " 5"};
    struct step s = {.a = &a, .spec = parse("{'securityContext':{'runAsNonRoot':true}}")};
    (void)state;
    for (size_t i = 0; i < sizeof users / sizeof users[0]; i++) {
        const struct json *image = parse(arena_printf(&a, "{'config':{'User':'%s'}}", users[i]));
        assert_int_equal(security_user(&s, parse("{}"), image, parse("{}"), NULL),
                         i ? -E_INVALID : 0);
    }
}

/* CVE-2023-2431, for AppArmor */
static void a_profile_without_a_name_does_not_mean_unconfined(void **state)
{
    struct step s = {
        .a = &a,
        .tree = parse("{'metadata':{'annotations':{"
                      "'container.apparmor.security.beta.kubernetes.io/c':'localhost/'}}}")};
    const struct json *by_field =
        parse("{'securityContext':{'appArmorProfile':{'type':'Localhost'}}}");
    (void)state;
    assert_int_equal(security_apparmor(&s, parse("{'name':'c'}"), parse("{}"), NULL), -E_INVALID);
    assert_int_equal(security_apparmor(&s, by_field, parse("{}"), NULL), -E_INVALID);
    assert_int_equal(security_apparmor(&s, parse("{'name':'other'}"), parse("{}"), NULL), 0);
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(profiles_and_checkpoints_are_not_served),
        T(unknown_paths_leave_no_metric_and_no_memory),
        T(logs_and_events_have_no_credentials),
        T(volumes_that_the_node_writes_are_read_only),
        T(run_as_non_root_accepts_no_other_spelling_of_root),
        T(a_profile_without_a_name_does_not_mean_unconfined),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
