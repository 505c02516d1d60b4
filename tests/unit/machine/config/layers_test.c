/* Layers over keelson.yaml, and what the key table says about changing each key. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/codec/yaml/yaml.h"
#include "machine/config/config_format.h"
#include "machine/config/config_sources.h"

#define ROLE(name) (1u << ROLE_##name)

static struct arena arena;
static struct err err;

static struct json *yaml(const char *text)
{
    struct json *root = NULL;
    if (yaml_parse(&arena, str_of(text), NULL, &root, NULL, &err) < 0)
        fail_msg("%s", err.text);
    return root;
}

static int try_resolve(const char *file, const char *layers, const char *flags,
                       struct config_resolved *ret_resolved)
{
    CLEANUP_BUF struct buf document;
    buf_init(&document, CONFIG_LAYERS_MAX_BYTES);
    json_write(&document, yaml(arena_printf(&arena, "{layers: %s}", layers)));
    const struct config_sources s = {
        .file = str_of(file), .layers = buf_str(&document), .flags = str_of(flags)};
    return config_sources_resolve(&arena, &s, ret_resolved, &err);
}

static struct config_resolved resolve(const char *file, const char *layers, const char *flags)
{
    struct config_resolved r = {0};
    if (try_resolve(file, layers, flags, &r) < 0)
        fail_msg("%s", err.text);
    return r;
}

static const char *effective(const struct config_resolved *r, const char *key)
{
    const struct json *e = json_first(config_merge_effective(&r->merge));
    while (e && !str_is(json_path_str(e, "key"), key))
        e = e->next;
    return arena_printf(&arena, "%s from %s", json_path_cstr(e, "value"),
                        json_path_cstr(e, "source"));
}

static uint32_t restarts(const char *file, const char *config)
{
    struct config_resolved before = resolve(file, "[]", "");
    struct config_resolved after =
        resolve(file, arena_printf(&arena, "[{name: a, config: %s}]", config), "");
    return config_compare(&arena, before.merge.tree, after.merge.tree).restarts;
}

static bool encloses(const struct config_key *outer, const struct config_key *k)
{
    size_t n = strlen(outer->path);
    return !n || (strncmp(k->path, outer->path, n) == 0 && strchr(".[", k->path[n]));
}

static void every_key_says_what_its_change_takes(void **state)
{
    struct config_leaves leaves;
    (void)state;
    config_leaves_init(&leaves);
    for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++)
        if (l->fixed == (l->restarts != 0))
            fail_msg("%s needs either .restarts or .fixed in config_keys.c", l->key->path);
    for (const struct config_key *k = config_keys; k->path; k++) {
        size_t around = 0, within = 0;
        for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++) {
            around += encloses(l->key, k);
            within += encloses(k, l->key);
        }
        if (around > 1 || (!around && !within))
            fail_msg("%s must directly follow the key that encloses it", k->path);
        if (!within && (k->restarts || k->fixed || k->cluster_wide || k->addressing))
            fail_msg("%s changes only with the key that encloses it", k->path);
    }
}

static void a_changed_secret_restarts_the_roles_that_get_it(void **state)
{
    struct config_leaves leaves;
    (void)state;
    config_leaves_init(&leaves);
    for (const struct config_key *k = config_keys; k->path; k++) {
        uint32_t holders = 0;
        for (enum role_id id = 1; k->secret && id < ROLE__COUNT; id++)
            holders |= (role_get(id)->sockets >> k->secret & 1) << id;
        for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++)
            if (k->secret && !l->fixed && (encloses(k, l->key) || encloses(l->key, k)) &&
                ((l->restarts & holders) != holders || !l->hidden))
                fail_msg("%s must be hidden, and restart all roles that get it", l->key->path);
    }
}

static void keys_that_must_be_the_same_are_cluster_wide(void **state)
{
    struct config_leaves leaves;
    (void)state;
    config_leaves_init(&leaves);
    for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++)
        if (l->key->description && strstr(l->key->description, "the same on all") &&
            !l->cluster_wide)
            fail_msg("%s needs .cluster_wide", l->key->path);
}

static void later_layers_replace_leaves_under_either_name(void **state)
{
    (void)state;
    struct config_resolved r = resolve(
        "{pods: {most: 1, processes: 7, hugepages: {2Mi: 1}}, join: {}, store: {quota: 1Gi}}",
        "[{name: a, config: {pods: {max_pods: 2, hugepages: {1Gi: 3}}, store: {etcd_listen: "
        "'127.0.0.1:1'}}}, {name: b, config: {pods: {most: 3, pod_pids_limit: null}}}]",
        "{\"store\": {\"etcd_listen\": \"127.0.0.1:2\"}}");
    assert_string_equal(effective(&r, "pods.max_pods"), "3 from NodeConfiguration/b");
    assert_string_equal(effective(&r, "pods.pod_pids_limit"), "7 from file");
    assert_string_equal(effective(&r, "pods.hugepages"), "{\"1Gi\":3} from NodeConfiguration/a");
    assert_string_equal(effective(&r, "store.etcd_listen"), "127.0.0.1:2 from flag");
    assert_string_equal(effective(&r, "services.mode"), "nftables from default");
    assert_string_equal(effective(&r, "network.tunnel"), "auto from default");
    assert_int_equal(r.config->join.role, JOIN_WORKER);
    assert_int_equal(r.config->quota_bytes, 1 << 30);
}

static void the_two_forms_of_network_replace_each_other(void **state)
{
    (void)state;
    struct config_resolved r = resolve(
        "network: {addresses: [192.0.2.5/24], gateway: 192.0.2.1, dns: [192.0.2.53]}",
        "[{name: a, config: {network: {interfaces: [{interface: eth0, dhcp: true}]}}}]", "");
    assert_string_equal(effective(&r, "network.addresses"), "DHCP from default");
    assert_string_equal(effective(&r, "network.dns"), "[\"192.0.2.53\"] from file");
    assert_null(strstr(r.config->settings, "gateway"));
    r = resolve("network: {interfaces: [{interface: eth0, dhcp: true}]}",
                "[{name: a, config: {network: {mtu: 1400}}}]", "");
    assert_null(strstr(r.config->settings, "interfaces"));
}

static void errors_name_the_layer_and_the_key(void **state)
{
    static const char *const cases[][3] = {
        {"", "{name: x}", "NodeConfiguration/a: name: cannot change on a running node"},
        {"", "{store: {etcd: {endpoints: ['http://a:1']}}}", "a: store.etcd: cannot change"},
        {"", "{cluster: {domain: a.example}}", "other values need a new cluster"},
        {"", "{dns: {forward: [{domain: a.example, servers: [x]}]}}",
         "a: dns.forward[0].servers[0]: expected IP or IP:PORT"},
        {"network: {encrypt: true}", "{network: {tunnel: udp}}",
         "all layers combined: network.tunnel: expected wireguard"},
    };
    struct config_resolved r;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *layers = arena_printf(&arena, "[{name: a, config: %s}]", cases[i][1]);
        assert_int_equal(try_resolve(cases[i][0], layers, "", &r), -E_INVALID);
        if (!strstr(err.text, cases[i][2]))
            fail_msg("%s", err.text);
    }
}

static void only_the_readers_of_a_changed_value_restart(void **state)
{
    (void)state;
    assert_int_equal(restarts("", "{dns: {cache_seconds: 1}}"), ROLE(DNS));
    assert_int_equal(restarts("", "{dns: {cache_seconds: 30}}"), 0);
    assert_int_equal(restarts("store: {quota: 1Gi}", "{store: {quota: 1024Mi}}"), 0);
    assert_int_equal(restarts("registries: [{host: a, password: x}]",
                              "{registries: [{host: a, password: z}], network: {ntp: []}}"),
                     ROLE(RUNTIME) | ROLE(LEASE));
}

static bool affects_network(const char *file, const char *other)
{
    return config_compare(&arena, resolve(file, "[]", "").merge.tree,
                          resolve(other, "[]", "").merge.tree)
        .addressing;
}

static void some_kernel_settings_count_as_a_change_of_the_network(void **state)
{
    static const char ttl[] = "kernel: {sysctls: {net.ipv4.ip_default_ttl: 1}}";
    (void)state;
    assert_true(affects_network("", ttl) && affects_network(ttl, ""));
    assert_true(affects_network("", "kernel: {offloads: {eth0: {rx: false}}}"));
    assert_false(affects_network(ttl, "kernel: {sysctls: {net.ipv4.ip_default_ttl: '1', a.b: 1}}"));
}

static void secrets_are_never_shown(void **state)
{
    CLEANUP_BUF struct buf text;
    (void)state;
    buf_init(&text, CONFIG_FILE_MOST);
    struct config_resolved r = resolve(
        "{join: {token: hidden.0123456789abcdef}, backup: {passphrase: hidden-hidden}}",
        "[{name: a, config: {registries: [{host: a, password: hidden}], outbound: {http_proxy: "
        "'http://me:hidden@proxy:1'}, bgp: {as: 1, peers: [{address: 192.0.2.1, as: 2, password: "
        "hidden}]}, images: {credential_providers: {a: {path: /a, match_images: [a], env: {A: "
        "hidden}}}}, pods: {static_pods: [{metadata: {name: a}, spec: {containers: [{name: a, "
        "image: a, args: [hidden]}]}}]}}}]",
        "");
    assert_non_null(strstr(r.config->bgp_peers, "hidden"));
    json_write(&text, config_merge_effective(&r.merge));
    config_redact(r.merge.tree);
    json_write(&text, r.merge.tree);
    assert_null(strstr(buf_cstr(&text), "hidden"));
}

static void a_dry_run_knows_the_file_and_the_flags_from_status(void **state)
{
    struct config_resolved r =
        resolve("{network: {addresses: [192.0.2.5/24]}, pods: {max_pods: 9}}", "[]",
                "{\"store\": {\"etcd_listen\": \"127.0.0.1:2\"}}");
    struct json *status = json_new(&arena, JSON_OBJECT), *none = yaml("[]");
    uint32_t roles;
    (void)state;
    json_set_path(&arena, status, "configuration.effective", config_merge_effective(&r.merge));
    const struct json *same = yaml("[{name: a, config: {pods: {max_pods: 9}, dns: {cache_seconds: "
                                   "1}, store: {etcd_listen: '127.0.0.1:3'}}}]");
    assert_int_equal(config_rules.predict(&arena, none, same, status, &roles, &err), 0);
    assert_int_equal(roles, ROLE(DNS));
    const struct json *reboot = yaml("[{name: a, config: {kernel: {arguments: [nosmt]}}}]");
    assert_int_equal(config_rules.predict(&arena, none, reboot, status, &roles, &err), 0);
    assert_int_equal(roles, CONFIGURATION_REBOOTS);
    const struct json *far = yaml("[{name: a, config: {network: {virtual_ip: 198.51.100.1}}}]");
    assert_int_equal(config_rules.predict(&arena, none, far, status, &roles, &err), -E_INVALID);
    assert_non_null(strstr(err.text, "network.virtual_ip: expected an address in a subnet"));
}

static void a_failed_allocation_never_yields_another_configuration(void **state)
{
    const struct config_sources s = {
        .file = STR("pods: {max_pods: 1}"),
        .layers = STR("{\"layers\":[{\"name\":\"a\",\"config\":{\"registries\":[{\"host\":\"a\"}],"
                      "\"pods\":{\"most\":2}}}]}")};
    struct config_resolved r;
    (void)state;
    for (uint64_t n = 1; n < 200; n++) {
        arena_clear(&arena);
        mem_fail_nth(n);
        int rc = config_sources_resolve(&arena, &s, &r, &err);
        mem_fail_nth(0);
        assert_true(rc < 0 || (cstr_eq(r.config->settings, "{\"pods\":{\"max_pods\":2}}") &&
                               r.config->registries[0]));
        assert_true(rc == 0 || n < 199);
    }
}

#define HARD(size)    "{name: a, config: {pods: {eviction: {hard: {memory.available: " size "}}}}}"
#define LAYER_B(pods) "{name: b, config: {pods: {" pods "}}}"

static void only_an_edit_that_exceeds_the_capacity_is_refused(void **state)
{
    static const struct {
        const char *before, *after;
        int rc;
    } cases[] = {
        {"[]", "[" HARD("2Gi") "]", 0},
        {"[]", "[" HARD("3Gi") "]", -E_INVALID}, /* with the file's reservation */
        {"[" HARD("2Gi") "]", "[" HARD("2Gi") "," LAYER_B("hugepages: {1Gi: 1}") "]", -E_INVALID},
        {"[" HARD("9Gi") "]", "[" HARD("8Gi") "]", -E_INVALID},
        {"[" HARD("9Gi") "]", "[" HARD("9Mi") "]", 0},
        {"[" HARD("9Gi") "]", "[" HARD("9Gi") "," LAYER_B("hugepages: {1Gi: 1}") "]", 0},
        {"[" HARD("9Gi") "," LAYER_B("eviction: {hard: {pid.available: 1}}") "]",
         "[" HARD("9Gi") "]", 0},
    };
    const struct config_resolved running = resolve("pods: {reserved: {memory: 1Gi}}", "[]", "");
    const struct json *node = yaml("status: {capacity: {memory: 4Gi}}");
    struct json *status = yaml("{}");
    (void)state;
    json_set_path(&arena, status, "configuration.effective",
                  config_merge_effective(&running.merge));
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        if (config_rules.check_capacity(&arena, yaml(cases[i].before), yaml(cases[i].after), node,
                                        status, &err) != cases[i].rc)
            fail_msg("%s: %s", cases[i].after, err.text);
}

static void ipv6_pods_need_an_mtu_of_1280(void **state)
{
    static const struct {
        bool dual_stack;
        const char *config, *field;
    } cases[] = {
        {false, "network: {mtu: 1279}", ""},
        {true, "network: {mtu: 1280}", ""},
        {true, "network: {mtu: 1279}", "network.mtu"},
        {false, "{network: {mtu: 1279}, pods: {ipv6_range: 'fd00:244::/56'}}", "network.mtu"},
        {true, "network: {interfaces: [{interface: a, dhcp: true, mtu: 900}]}",
         "network.interfaces[0].mtu"},
        {true, "network: {interfaces: [{interface: a, addresses: [192.0.2.5/24], mtu: 900}]}", ""},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct cluster_net cluster = cluster_net_default;
        struct configuration_traits traits;
        struct configuration_fault fault = {0};
        if (cases[i].dual_stack)
            assert_int_equal(net_prefix_parse(STR("fd00:244::/56"), &cluster.pods6), 0);
        assert_int_equal(
            config_rules.check(&arena, yaml(cases[i].config), true, 1, &cluster, &traits, &fault),
            cases[i].field[0] ? -E_INVALID : 0);
        assert_string_equal(fault.field, cases[i].field);
    }
    resolve("{network: {mtu: 1279}, pods: {ipv6_range: 'fd00:244::/56'}}", "[]", ""); /* it boots */
}

static void new_values_need_a_format(void **state)
{
    static const struct config_addition additions[] = {
        {"disable[]", GATE_SECRET_FILES, "forced-detach"},
        {"storage.encrypt", GATE_SECRET_FILES, NULL},
        {"storage.data_disks.*.mirror", GATE_SECRET_FILES, NULL},
        {0},
    };
    static const char *const cases[][2] = {
        {"{disable: [dns], storage: {}}", ""},
        {"disable: [dns, forced-detach]", "disable[1]"},
        {"storage: {encrypt: false}", "storage.encrypt"},
        {"storage: {data_disks: {a: {disk: /a}, b: {mirror: /b}}}", "storage.data_disks.b.mirror"},
    };
    const uint32_t format = format_of_gate(GATE_SECRET_FILES);
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct json *layer = yaml(cases[i][0]), *value;
        struct configuration_fault fault = {0};
        assert_null(config_format_find_refused(additions, layer, format, &value));
        if (config_format_find_refused(additions, layer, format - 1, &value))
            config_fault_locate(&fault, layer, value);
        assert_string_equal(fault.field, cases[i][1]);
    }
}

static void the_keys_of_the_console_login_need_their_format(void **state)
{
    static const char *const cases[] = {"api: {oidc: {console_login: true}}",
                                        "api: {oidc: {console_scope: openid}}"};
    const uint32_t format = format_of_gate(GATE_OIDC_LOGIN_KEYS);
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct json *layer = yaml(cases[i]), *value;
        assert_null(config_format_find_refused(config_additions, layer, format, &value));
        assert_non_null(config_format_find_refused(config_additions, layer, format - 1, &value));
    }
}

static int free_arena(void **state)
{
    (void)state;
    arena_done(&arena);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(new_values_need_a_format),
        cmocka_unit_test(the_keys_of_the_console_login_need_their_format),
        cmocka_unit_test(every_key_says_what_its_change_takes),
        cmocka_unit_test(a_changed_secret_restarts_the_roles_that_get_it),
        cmocka_unit_test(keys_that_must_be_the_same_are_cluster_wide),
        cmocka_unit_test(later_layers_replace_leaves_under_either_name),
        cmocka_unit_test(the_two_forms_of_network_replace_each_other),
        cmocka_unit_test(errors_name_the_layer_and_the_key),
        cmocka_unit_test(only_the_readers_of_a_changed_value_restart),
        cmocka_unit_test(only_an_edit_that_exceeds_the_capacity_is_refused),
        cmocka_unit_test(ipv6_pods_need_an_mtu_of_1280),
        cmocka_unit_test(some_kernel_settings_count_as_a_change_of_the_network),
        cmocka_unit_test(secrets_are_never_shown),
        cmocka_unit_test(a_dry_run_knows_the_file_and_the_flags_from_status),
        cmocka_unit_test(a_failed_allocation_never_yields_another_configuration),
    };
    arena_init(&arena, 64 << 20);
    return cmocka_run_group_tests(tests, NULL, free_arena);
}
