/* keelson.yaml: what is right is taken, what is wrong is named with line and column, and nothing of
 * a wrong file is used. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "machine/config/config_keys.h"
#include "lib/port/crypto.h"

#define OBJECT "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"

/* PEM text as a block of YAML, below a key that is indented by two. */
static void put_block(struct buf *out, const char *key, struct str pem)
{
    struct str line;
    buf_printf(out, "  %s: |\n", key);
    while (str_split(&pem, '\n', &line))
        buf_printf(out, "    " STR_FMT "\n", STR_ARG(line));
}

/* ca: with a certificate that signed itself, and the key that is given, or its own. */
static void put_ca(struct buf *out, bool is_ca, const struct crypto_key *other)
{
    const struct cert_profile profile = {
        .common_name = "ca", .use = is_ca ? CERT_USE_CA : CERT_USE_SERVER, .not_before_s = 0, .not_after_s = 4000000000};
    struct crypto_key *own = NULL;
    struct err err = {0};
    CLEANUP_BUF struct buf cert, key;
    buf_init(&cert, 8192);
    buf_init(&key, 8192);
    assert_int_equal(crypto_key_generate(&own, &err), 0);
    assert_int_equal(cert_issue(&profile, own, own, STR(""), &cert, &err), 0);
    assert_int_equal(crypto_key_private_pem(other ? other : own, &key), 0);
    buf_puts(out, "ca:\n");
    put_block(out, "cert", buf_str(&cert));
    put_block(out, "key", buf_str(&key));
    crypto_key_free(own);
}

/* As a role sees it. */
static int64_t processes(const struct config *c)
{
    const struct json *settings;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, 1 << 20);
    assert_int_equal(config_settings(&a, c->settings, &settings, NULL), 0);
    return json_path_i64(settings, "pods.pod_pids_limit", -1);
}

static const struct config_key *row(const char *path, size_t n, const char *more)
{
    const struct config_key *k = config_keys;
    while (k->path && (strncmp(k->path, path, n) != 0 || strcmp(k->path + n, more) != 0))
        k++;
    if (!k->path)
        fail_msg("%s needs a row %.*s%s", path, (int)n, path, more);
    return k;
}

static void the_table_is_a_tree_and_each_leaf_is_described(void **state)
{
    (void)state;
    for (const struct config_key *k = config_keys + 1; k->path; k++) {
        size_t n = strlen(k->path);
        bool described = k->description || k->type <= CONFIG_MAP;
        assert_ptr_equal(row(k->path, n, ""), k);
        if (k->type == CONFIG_LIST || k->type == CONFIG_MAP)
            row(k->path, n, k->type == CONFIG_LIST ? "[]" : ".*");
        for (size_t i = 0; i < n; i++)
            if (strchr(".[", k->path[i]))
                described |= row(k->path, i, "")->description != NULL;
        if (!described)
            fail_msg("%s needs a meaning", k->path);
        assert_false((k->preset || k->size) && strpbrk(k->path, "[*"));
        assert_false(k->secret && !k->size);
        if (k->size && (k->type == CONFIG_INTEGER || k->type == CONFIG_BYTES))
            assert_int_equal(k->size, sizeof(uint64_t));
    }
}

static void roles_see_no_secret(void **state)
{
    static const char text[] = "join: {token: abcdef.0123456789abcdef}\nbackup: {passphrase: twelve bytes and more}\n"
                               "registries: [{host: a, password: b}]\npods:\noutbound: {http_proxy: 'a:b@c:1'}\n"
                               "store: {quota: 8Mi, etcd: {endpoints: ['http://a:1']}}\n";
    struct config c;
    struct err err = {0};
    (void)state;
    assert_int_equal(config_parse("f", str_of(text), &c, &err), 0);
    assert_string_equal(c.settings, "{\"join\":{},\"backup\":{},\"store\":{\"quota\":8388608}}");
    assert_int_equal(config_parse("f", STR("api: {audit_webhook: {url: 'https://a', token: t}}"), &c, &err), 0);
    assert_string_equal(c.settings, "{\"api\":{}}");
    assert_int_equal(config_parse("f", STR("encryption: {tpm: false, recovery_passphrase: twelve bytes}"), &c, &err), 0);
    assert_string_equal(c.settings, "{\"encryption\":{\"tpm\":false}}");
    assert_int_equal(config_parse("f", STR("manifests: [{name: a, content: '" OBJECT "'}]"), &c, &err), 0);
    assert_string_equal(c.settings, "{\"manifests\":[{\"name\":\"a\"}]}");
    /* One message has a descriptor for each secret and one for the sources; ca and join.token exclude each other. */
    size_t secrets = 0;
    for (const struct config_key *k = config_keys; k->path; k++)
        secrets += k->secret != 0;
    assert_true(secrets <= LIMIT_IMSG_FDS);
}

static void every_key_is_read(void **state)
{
    static const char text[] = "name: node1\n"
                               "endpoint: cluster.example:6443\n"
                               "network:\n"
                               "  interface: eth1\n"
                               "  addresses: [192.0.2.10/24, \"2001:db8::1/64\"]\n"
                               "  gateway: 192.0.2.1\n"
                               "  dns: [192.0.2.53]\n"
                               "  search: [example.org, example.net]\n"
                               "  ntp: [192.0.2.123]\n"
                               "  virtual_address: 192.0.2.100\n"
                               "  mdns: false\n"
                               "store: {quota: 1Gi}\n"
                               "pods: {processes: 0}\n"
                               "registries:\n"
                               "  - host: \"10.0.2.2:5000\"\n    plain_http: true\n";
    struct config c;
    struct err err = {0};
    CLEANUP_BUF struct buf all;
    (void)state;
    buf_init(&all, 16384);
    buf_puts(&all, text);
    put_ca(&all, true, NULL);
    if (config_parse("keelson.yaml", buf_str(&all), &c, &err) < 0)
        fail_msg("%s", err.text);
    assert_string_equal(c.name, "node1");
    assert_string_equal(c.endpoint, "cluster.example:6443");
    assert_non_null(strstr(c.ca_pem, "BEGIN CERTIFICATE"));
    assert_null(strstr(c.settings, "BEGIN"));
    assert_non_null(strstr(c.ca_pem, "PRIVATE KEY"));
    assert_int_equal(c.quota_bytes, 1 << 30);
    assert_int_equal(processes(&c), 0);
    assert_int_equal(c.network.virtual_addr.ip[3], 100);
    assert_true(c.network.mdns_off);
    assert_string_equal(c.registries, "[{\"host\":\"10.0.2.2:5000\",\"plain_http\":true}]");
}

static void text_keeps_its_spelling(void **state)
{
    static const char text[] = "name: 007\n"
                               "backup: {passphrase: 001234567012}\n"
                               "join: {token: 012345.0123456789012340}\n"
                               "registries: [&r {host: a, username: no, password: 1_0}, {<<: *r, host: b}]\n"
                               "install: {disk: {serial: 0x1F}}\n"
                               "node: {labels: {a: 1.10, b: On}}\n"
                               "pods: {most: 010}\n";
    struct config c;
    struct err err = {0};
    (void)state;
    if (config_parse("f", str_of(text), &c, &err) < 0)
        fail_msg("%s", err.text);
    assert_string_equal(c.name, "007");
    assert_string_equal(c.passphrase, "001234567012");
    assert_string_equal(c.join_token, "012345.0123456789012340");
    assert_non_null(strstr(c.registries, "{\"host\":\"b\",\"username\":\"no\",\"password\":\"1_0\"}"));
    assert_string_equal(c.install, "{\"disk\":{\"serial\":\"0x1F\"}}");
    assert_non_null(strstr(c.settings, "{\"a\":\"1.10\",\"b\":\"On\"}},\"pods\":{\"max_pods\":8}"));
    assert_int_equal(c.tolerated.problem.code, 0);
}

static void mistakes_that_earlier_releases_accepted_are_only_reported(void **state)
{
    static const struct {
        const char *text, *told;
    } cases[] = {
        {"pods:\n  reserved: {memory: 512m}", "f: line 2, column 14: 'memory': expected a unit like Mi"},
        {"pods: {eviction: {hard: {memory.available: 100m}}}", "'memory.available': expected a unit like Mi"},
        {"join:\n  token:\n", "f: line 2, column 3: 'token': expected a bootstrap token, but the value is empty"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct config c;
        assert_int_equal(config_parse("f", str_of(cases[i].text), &c, NULL), 0);
        if (!strstr(c.tolerated.problem.text, cases[i].told))
            fail_msg("%s: %s", cases[i].text, c.tolerated.problem.text);
    }
}

static void an_empty_file_means_defaults(void **state)
{
    struct config c;
    struct err err = {0};
    (void)state;
    assert_int_equal(config_parse("keelson.yaml", STR("# nothing\n"), &c, &err), 0);
    assert_string_equal(c.name, "");
    assert_int_equal(processes(&c), 4096);
}

#define POD_SECURITY \
    "api:\n pod_security:\n  apiVersion: pod-security.admission.config.k8s.io/v1\n  kind: PodSecurityConfiguration\n  "
#define ADMISSION \
    "api:\n pod_security:\n  apiVersion: apiserver.config.k8s.io/v1\n  kind: AdmissionConfiguration\n  plugins:\n  - "

static void what_is_wrong_is_named_with_its_place(void **state)
{
    static const struct {
        const char *text, *place, *expected;
    } cases[] = {
        {"name: node1\nnmae: x\n", "line 2, column 1", "'nmae': expected a known key; did you mean 'name'?"},
        {POD_SECURITY "default: {}", "line 5, column 3", "one of apiVersion, kind, defaults"},
        {POD_SECURITY "defaults: {enforced: baseline}", "line 5, column 14", "'enforced': expected one of enforce,"},
        {POD_SECURITY "defaults: {warn: basline}", "line 5, column 14", "privileged, baseline or restricted"},
        {POD_SECURITY "defaults: {warn-version: 1.33}", "line 5, column 14", "like v1.33"},
        {POD_SECURITY "defaults: baseline", "line 5", "a mapping"},
        {POD_SECURITY "exemptions: {users: []}", "line 5", "one of usernames"},
        {POD_SECURITY "exemptions: {namespaces: a}", "line 5", "a list"},
        {POD_SECURITY "exemptions: {namespaces: [kube-*]}", "line 5", "without wildcards"},
        {ADMISSION "name: EventRateLimit", "line 6", "no other admission plugin"},
        {ADMISSION "{name: PodSecurity, path: /a}", "line 6", "'path': expected the content"},
        {ADMISSION "{name: PodSecurity, configuration: {}}", "line 6", "kind: PodSecurityConfiguration"},
        {"api: {audit_log_file_size: 100}", "line 1", "at least 1Mi"},
        {"api: {audit_webhook: {url: 'http://a', token: t}}", "line 1", "'url': expected an https URL"},
        {"api: {audit_webhook: {url: 'https://a', username: u}}", "line 1", "both username and password"},
        {"kernel: {sysctls: {swappiness: 1}}", "line 1", "names of sysctls"},
        {"kernel: {sysctls: {vm/../../x: 1}}", "line 1", "names of sysctls"},
        {"kernel: {sysctls: {vm.//.x: 1}}", "line 1", "names of sysctls"},
        {"kernel: {sysctls: {vm.swappiness: true}}", "line 1", "an integer, or a line"},
        {"kernel: {sysctls: {net/ipv4/ip_forward: 0}}", "line 1", "pods need forwarding"},
        {"kernel: {sysctls: {net.ipv4.conf.all.forwarding: 0}}", "line 1", "pods need forwarding"},
        {"kernel: {sysctls: {net.ipv4.conf.all.send_redirects: 1}}", "line 1", "no redirects"},
        {"kernel: {sysctls: {kernel.hung_task_panic: 0}}", "line 1", "during boot"},
        {"kernel: {sysctls: {kernel.softlockup_panic: 1}}", "line 1", "during boot"},
        {"kernel: {sysctls: {vm.nr_hugepages: 8}}", "line 1", "pods.hugepages"},
        {"kernel: {sysctls: {net.ipv6.conf.all.forwarding: 0}}", "line 1", "pods need forwarding"},
        {"kernel: {sysctls: {net.bridge.bridge-nf-call-iptables: 0}}", "line 1", "CNI plugins"},
        {"kernel: {sysctls: {net.ipv4.conf.keelson0.rp_filter: 1}}", "line 1", "pod bridge"},
        {"kernel:\n arguments:\n - nosmt\n - a=\"b c\"", "line 4", "without quotes"},
        {"kernel: {arguments: [\"a\\nefi b\"]}", "line 1", "in ASCII"},
        {"kernel: {arguments: [nosmt panic=0]}", "line 1", "in kernel.sysctls instead"},
        {"kernel: {arguments: [console=ttyS0,115200]}", "line 1", "one that has a comma"},
        {"kernel: {arguments: [cgroup_disable=memory]}", "line 1", "without their limits"},
        {"kernel: {arguments: [-quiet]}", "line 1", "cannot be removed"},
        {"kernel: {arguments: [keelson.disk=none]}", "line 1", "Keelson's own"},
        {"kernel: {modules: [a/b]}", "line 1", "the name of a kernel module"},
        {"kernel: {modules: [a-b], blocked_modules: [a_b]}", "line 1", "not also in kernel.modules"},
        {"kernel: {module_options: {a: \"b\\ninstall c\"}}", "line 1", "one line of options"},
        {"kernel: {offloads: {eth0: {tso: 1}}}", "line 1", "true or false"},
        {"name: Node_1\n", "line 1, column 1", "lower-case"},
        {"name: a.example.\n", "line 1, column 1", "a host name"},
        {"name: 192.0.2.1\n", "line 1, column 1", "a host name"},
        {"name: a23456789.a23456789.a23456789.a23456789.a23456789.a23456789.a234\n", "line 1", "at most 63"},
        {"backup: {passphrase: !!int 123456789012}", "'passphrase'", "needs quotes"},
        {"store: {quota: 512m}", "'quota'", "as in 512Mi"},
        {"node: {labels: [a=b]}", "'labels'", "like {disk: ssd}"},
        {"node: {labels: {a b: c}}", "'a b'", "the key of a label"},
        {"node: {labels: {a: b c}}", "'a'", "at most 63 letters"},
        {"node: {labels: {a: [b]}}", "'a'", "a string"},
        {"node: {labels: {node-role.kubernetes.io/worker: ''}}", "line 1", "kubectl label node"},
        {"node: {labels: {kubernetes.io/hostname: a}}", "line 1", "sets this one itself"},
        {"node: {taints: [a=b]}", "line 1", "KEY=VALUE:EFFECT"},
        {"node: {taints: ['a:noschedule']}", "line 1", "NoSchedule, PreferNoSchedule"},
        {"node:\n taints:\n - a=b:NoExecute\n - a:NoExecute", "line 4", "only once"},
        {"api: {cert_sans: ['a.example:6443']}", "line 1", "without a scheme or port"},
        {"network: {node_ip: eth0}", "'node_ip'", "an IPv4 address or CIDR"},
        {"network: {node_ip: 127.0.0.1}", "'node_ip'", "an IPv4 address or CIDR"},
        {"network: {node_ip: '2001:db8::1'}", "'node_ip'", "an IPv4 address or CIDR"},
        {"network: {node_ip: '2001:db8::1,2001:db8::2'}", "'node_ip'", "one of each IP family"},
        {"network: {node_ip: '192.0.2.1,192.0.2.2'}", "'node_ip'", "one of each IP family"},
        {"manifests: [{name: a, content: {kind: Pod}}]", "'content'", "content: |"},
        {"manifests: [{name: a, content: '# nothing'}]", "'content'", "at least one"},
        {"manifests: [{name: a, content: \"a: b\\n\\nc: !!int secret\"}]", "'content'", "fails at its line 3, column 4"},
        {"manifests: [{name: a, content: \"" OBJECT "\\n---\\n{apiVersion: v1, kind: Pod}\"}]", "'content'",
         "document 2 has no valid metadata.name"},
        {"manifests: [{name: a, content: '{kind: List, items: [{apiVersion: a/b/c}]}'}]", "'content'", "no valid apiVersion"},
        {"manifests:\n- {name: a, content: '" OBJECT "'}\n- {name: a, content: '" OBJECT "'}", "line 3", "only once"},
        {"endpoint: nowhere\n", "line 1, column 1", "HOST:PORT"},
        {"endpoint: host:99999\n", "line 1, column 1", "HOST:PORT"},
        {"network:\n  addresses: [10.0.0.1]\n", "line 2", "prefix length"},
        {"network:\n  addresses: [10.0.0.1/33]\n", "line 2", "prefix length"},
        {"network:\n  gateway: here\n", "line 2, column 3", "an IP address"},
        {"network:\n  dns: [1.1.1.1, 2.2.2.2, 3.3.3.3, 4.4.4.4, 5.5.5.5]\n", "line 2", "at most 4"},
        {"network:\n  addresses: [10.0.0.1/24]\n  virtual_address: 10.0.0.1\n", "line 3, column 3", "not this node's own"},
        {"network: eth0\n", "line 1, column 1", "a mapping"},
        {"dns: {forward: [{domain: a.cluster.local, servers: [192.0.2.1]}]}", "line 1", "outside cluster.local"},
        {"dns: {forward: [{domain: a, servers: [dns.example]}]}", "line 1", "IP or IP:PORT"},
        {"dns:\n forward:\n - {domain: a, servers: [192.0.2.1]}\n - {domain: a, servers: [192.0.2.2]}", "line 4", "once"},
        {"dns: {rewrites: [{from: a, to: \"*.b\"}]}", "line 1", "without '*'"},
        {"storage: {existing_disks: {a: {serial: X}}}", "line 1", "the uuid or the label"},
        {"storage: {existing_disks: {a: {uuid: UUID=9d2748a4-9bb6-4a83-80ac-0073bc6d03c3}}}",
         "line 1", "without UUID="},
        {"storage: {existing_disks: {../a: {label: X}}}", "line 1", "DNS label"},
        {"storage: {data_disks: {Bulk: {disk: /dev/sdb}}}", "line 1", "DNS label"},
        {"storage: {data_disks: {a: {disk: /dev/sdb, mount_point: /a}}}", "line 1", "either disk"},
        {"storage: {data_disks: {a: {disk: {}}}}", "line 1", "the path of a disk"},
        {"storage: {data_disks: {a: {disk: /dev/sdb, wipe: true}}}", "line 1", "the wipeCode"},
        {"storage: {data_disks: {a: {mount_point: /a, wipe: 0123-4567-89ab-cdef}}}", "line 1", "only together with disk"},
        {"storage: {data_disks: {a: {mount_point: /a, mirror: /dev/sdb}}}", "line 1", "only together with disk"},
        {"storage: {data_disks: {a: {disk: /dev/sdb, mirror: /dev/sdb}}}", "line 1", "another selector"},
        {"storage: {data_disks: {a: {disk: /dev/sdb, use_half: mirror}}}", "line 1", "useCode"},
        {"storage: {data_disks: {a: {mount_point: /a/../b}}}", "line 1", "an absolute path"},
        {"bgp: {as: 1, peers: [{address: \"fe80::1\", as: 2}]}", "line 1", "link-local"},
        {"bgp: {as: 1, peers: [{address: 192.0.2.1, as: 2, communities: [\"7\"]}]}", "line 1", "a community"},
        {"bgp: {as: 1, port: 0, peers: [{address: 192.0.2.1, as: 2, passive: true}]}", "line 1", "a peer is passive"},
        {"bgp: {as: 1, ranges: [10.0.0.1/8], peers: [{address: 192.0.2.1, as: 2}]}", "line 1", "a CIDR"},
        {"registries:\n  - mirrors: [a]\n", "line 2", "a host"},
        {"registries:\n  - host: a\n    insecure: true\n", "line 3, column 5", "skip_verify"},
        {"registries:\n  - host: a\n    plain_http: maybe\n", "line 3, column 5", "true or false"},
        {"ca:\n  cert: nonsense\n", "line 2, column 3", "PEM"},
        {"- a\n- b\n", "line 1", "a mapping"},
        {"name: a\nname: b\n", "line 2", ""},
        {"name: [\n", "line 2", ""},
        {"backup:\n  passphrase: short\n", "line 2, column 3", "12 to 255"},
        {"restore: ''\n", "line 1, column 1", "path of a file"},
        {"store:\n  etcd:\n    prefix: /a\n", "line 2, column 3", "8 etcd endpoints"},
        {"store:\n  etcd:\n    endpoints: ['127.0.0.1:2379']\n", "line 3", "https://HOST:PORT"},
        {"store:\n  etcd:\n    endpoints: ['https://127.0.0.1:2379']\n", "line 2", "ca, which"},
        {"store:\n  etcd: {endpoints: ['http://a:1'], prefix: a/}\n", "line 2", "a key prefix like /keelson"},
        {"store:\n  etcd: {endpoints: ['http://a:1'], key: '-----BEGIN '}\n", "line 2", "both cert and key"},
        {"store:\n  etcd_listen: 127.0.0.1:1\n  etcd: {endpoints: ['http://a:1']}\n", "line 1", "either etcd_listen"},
        {"store: {etcd: {endpoints: ['http://a:1']}}\njoin: {endpoints: ['a:1'], role: control-plane}\n", "line 2",
         "not both"},
        {"pods: {processes: -1}\n", "line 1", "a number of PIDs"},
        {"pods: {eviction: {hard: {memory: 1Gi}}}\n", "line 1", "memory.available, nodefs.available"},
        {"pods: {eviction: {soft: {pid.available: 100%}}}\n", "line 1", "a percentage below 100"},
        {"images: {pull_credentials_verification_policy: Never}\n", "line 1", "NeverVerify or AlwaysVerify"},
        {"images: {maximum_gc_age_seconds: 60}\n", "line 1", "at least 120"},
        {"pods: {image_gc: {high_percent: 70, low_percent: 80}}\n", "line 1", "less than high_threshold_percent"},
        {"pods: {external_runtimes: {runsc: {path: runsc}}}\n", "line 1", "an absolute path"},
        {"pods: {external_runtimes: {Run_sc: {path: /a}}}\n", "line 1", "names of handlers"},
        {"node_failure: {unresponsive_grace_period_seconds: 10}\n", "line 1", "11"},
        {"node: {power_loss: ignore}\n", "line 1", "note"},
        {"kernel: {watchdog: 30}\n", "line 1", "true"},
        {"node_failure: {grace_period_seconds: 10}\n", "line 1", "20"},
        {"api.owner_change_requires_delete: true\n", "line 1", "nest it"},
        {"pods: {reserved.cpus: 1}\n", "line 1", "nest it"},
        {"pods: {reserved: {cpus: 3-1}}\n", "line 1", "a list of CPUs"},
        {"pods:\n  static:\n  - {metadata: {name: a}, spec: {containers: [{name: c}]}}\n", "line 3", "containers[0].image"},
        {"pods: {static: [{metadata: {name: a}, spec: {container: []}}]}\n", "line 1", "unknown field \"spec.container\""},
        {"pods: {static: [{metadata: {name: a}, spec: {imagePullSecrets: [{name: s}], containers: [{name: c, image: i}]}}]}\n",
         "line 1", "but references \"s\""},
        {"store: {quota: 7Mi}\n", "line 1", "at least 8Mi"},
        {"store: {quota: plenty}\n", "line 1", "an amount of memory"},
        {"restore: x\njoin:\n  endpoints: ['192.0.2.1:6443']\n", "line 1, column 1", "either restore or join"},
        /* The right form, and yet it could never work. */
        {"endpoint: 0.0.0.0:6443\n", "line 1, column 1", "HOST:PORT"},
        {"network:\n  addresses: [192.0.2.0/24]\n", "line 2, column 3", "network or broadcast"},
        {"network:\n  addresses: [192.0.2.255/24]\n", "line 2, column 3", "network or broadcast"},
        {"cluster:\n  pod_cidr: 172.20.0.1/16\n", "line 2, column 3", "without host bits"},
        {"network:\n  cni_host_paths:\n  - path: var/lib/calico\n", "line 3", "an absolute path"},
        {"network: {cni_host_paths: [{path: /}]}", "'path'", "below /"},
        {"network: {cni_host_paths: [{path: ''}]}", "'path'", "an absolute path"},
        {"network: {cni_host_paths: [{path: /run/flannel/}]}", "'path'", "a final slash"},
        {"network: {cni_host_paths: [{path: /run/../etc}]}", "'path'", "an absolute path"},
        {"network: {cni_host_paths: [{path: /run/.}]}", "'path'", "an absolute path"},
        {"network: {cni_host_paths: [{path: /run//flannel}]}", "'path'", "an absolute path"},
        {"network: {cni_host_paths: [{path: \"/run\\0/a\"}]}", "line 1", ""},
        {"network: {cni_host_paths: [{writable: true}]}", "line 1", "path"},
        {"network: {cni_host_paths: [/run/flannel]}", "line 1", "a mapping"},
        {"network: {cni_host_paths: [{path: /a, writable: maybe}]}", "'writable'", "true"},
        {"network:\n  cni_host_paths:\n  - path: /a\n  - {path: /a, writable: true}\n", "line 4", "only once"},
        {"cluster: {pod_cidr: 'fd00::/56'}", "'pod_cidr'", "IPv4 CIDR"},
        {"cluster: {pod_cidr: '10.42.0.0/16,fd00::/56'}", "'pod_cidr'", "goes into pod_cidr_ipv6"},
        {"cluster: {service_cidr: 169.0.0.0/8}", "'service_cidr'", "unicast"},
        {"cluster: {service_cidr: 172.21.0.0/29}", "'service_cidr'", "/8 to /28"},
        {"cluster: {pod_cidr: 10.0.0.0/8}", "'cluster'", "service_cidr is 10.96.0.0/12"},
        {"cluster: {pod_cidr: 172.20.0.0/24}", "'cluster'", "1 to 16 bits longer"},
        {"cluster: {pod_cidr_ipv6: 'fd00::/40'}", "'cluster'", "node_cidr_mask_size_ipv6"},
        {"cluster: {node_cidr_mask_size_ipv6: 80}", "line 1", "together with pod_cidr_ipv6"},
        {"cluster: {node_port_range: 200-100}", "'node_port_range'", "FIRST-LAST"},
        {"cluster: {node_port_range: 1-65536}", "'node_port_range'", "FIRST-LAST"},
        {"cluster: {domain: k8s.example.}", "'domain'", "without a final dot"},
        {"cluster: {domain: lan}\ndns: {forward: [{domain: a.lan, servers: [192.0.2.1]}]}", "line 2", "outside lan"},
        {"cluster: {service_cidr: 192.0.2.0/24}\nnetwork: {addresses: [192.0.2.4/24]}", "line 2", "Services (192.0.2.0/24)"},
        {"cluster: {pod_cidr: 172.20.0.0/22}\npods: {node_cidr_mask_size: 20}", "line 2", "172.20.0.0/22"},
        {"cluster: {pod_cidr_ipv6: 'fd00:1::/56'}\npods: {cluster_cidr_ipv6: 'fd00:2::/56'}", "line 2", "fd00:1::/56"},
        {"network:\n  addresses: [10.244.3.4/24]\n", "line 2, column 3", "pods (10.244.0.0/16)"},
        {"network:\n  addresses: [127.0.0.2/8]\n", "line 2, column 3", "loopback"},
        {"network:\n  addresses: [192.0.2.2/24]\n  gateway: 192.0.2.2\n", "line 3, column 3", "the router's"},
        {"network:\n  addresses: [192.0.2.2/24]\n  gateway: '2001:db8::1'\n", "line 3, column 3", "same IP family"},
        {"network:\n  addresses: [192.0.2.2/24]\n  virtual_address: 198.51.100.1\n", "line 3, column 3", "in a subnet of"},
        {"network:\n  dns: [0.0.0.0]\n", "line 2, column 3", "DNS servers"},
        {"network:\n  ntp: [224.0.1.1]\n", "line 2, column 3", "NTP servers"},
        {"outbound:\n  https_proxy: socks5://a:1\n", "line 2, column 3", "a proxy URL"},
        {"outbound:\n  no_proxy: ['http://a']\n", "line 2", "no scheme"},
        {"outbound:\n  no_proxy: ['192.168.*']\n", "line 2", "CIDR"},
        {"outbound:\n  ca: AAAA\n", "line 2, column 3", "valid PEM certificates"},
        {"registries:\n  - host: https://a.example\n", "line 2, column 5", "no scheme"},
        {"registries:\n  - host: a.example:http\n", "line 2, column 5", "no scheme"},
        {"registries:\n  - host: a\n    mirrors: ['ftp://b']\n", "line 3, column 15", "mirrors like"},
        {"registries:\n  - host: a\n    ca: AAAA\n", "line 3, column 5", "valid PEM certificates"},
        {"api:\n  oidc: {issuer: 'https://a.example', client_id: b, ca: c}\n", "line 2", "valid PEM certificates"},
        {"ca:\n  cert: '-----BEGIN x'\n  key: '-----BEGIN x'\n", "line 2, column 3", "a valid PEM certificate"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct config c;
        struct err err = {0};
        memset(&c, 0x5a, sizeof c);
        int rc = config_parse("keelson.yaml", str_of(cases[i].text), &c, &err);
        if (rc >= 0 || !strstr(err.text, cases[i].place) || !strstr(err.text, cases[i].expected) ||
            !strstr(err.text, "keelson.yaml"))
            fail_msg("case %zu: %d '%s', wanted '%s' and '%s'", i, rc, err.text, cases[i].place, cases[i].expected);
        assert_int_equal(((unsigned char *)&c)[0], 0x5a); /* untouched */
    }
}

static void a_certificate_without_its_key_is_refused(void **state)
{
    struct config c;
    struct err err = {0};
    (void)state;
    assert_int_equal(config_parse("f", STR("ca:\n  cert: |\n    -----BEGIN CERTIFICATE-----\n"), &c, &err), -E_INVALID);
    assert_non_null(strstr(err.text, "both cert and key"));
}

static void a_ca_that_could_sign_nothing_is_refused(void **state)
{
    struct crypto_key *other = NULL;
    struct config c;
    struct err err = {0};
    CLEANUP_BUF struct buf plain, strange;
    (void)state;
    buf_init(&plain, 16384);
    buf_init(&strange, 16384);
    assert_int_equal(crypto_key_generate(&other, &err), 0);
    put_ca(&plain, false, NULL);
    put_ca(&strange, true, other);
    crypto_key_free(other);
    assert_int_equal(config_parse("f", buf_str(&plain), &c, &err), -E_INVALID);
    assert_non_null(strstr(err.text, "line 2, column 3: 'cert': expected a CA certificate"));
    assert_int_equal(config_parse("f", buf_str(&strange), &c, &err), -E_INVALID);
    assert_non_null(strstr(err.text, "'key': expected the private key that matches the certificate"));

    /* As `openssl ec -aes256` writes a key. */
    buf_clear(&plain);
    buf_append(&plain, strange.data, (size_t)str_find(buf_str(&strange), STR("  key:")));
    buf_puts(&plain, "  key: |\n    -----BEGIN EC PRIVATE KEY-----\n    Proc-Type: 4,ENCRYPTED\n\n    AAAA\n"
                     "    -----END EC PRIVATE KEY-----\n");
    assert_int_equal(config_parse("f", buf_str(&plain), &c, &err), -E_INVALID);
    assert_non_null(strstr(err.text, "'key': expected an unencrypted"));
}

static void it_survives_the_way_to_init(void **state)
{
    static const char text[] = "name: a\nrestore: there\nbackup:\n  passphrase: twelve bytes and more\nnetwork:\n  addresses: [192.0.2.10/24, '2001:db8::10/64']\n  gateway: 192.0.2.1\n  ntp: [192.0.2.9]\n  virtual_address: '2001:db8::100'\n  mdns: false\n";
    unsigned char buffer[LIMIT_IMSG_BYTES];
    struct config c, got;
    struct err err = {0};
    struct imsg_out m;
    struct imsg_in in;
    (void)state;
    assert_int_equal(config_parse("f", str_of(text), &c, &err), 0);
    imsg_begin(&m, buffer, sizeof buffer, MSG_DONE, 0);
    config_put(&m, &c);
    assert_false(m.failed);
    assert_int_equal(imsg_parse(&in, m.p, m.n), 0);
    config_default(&got);
    assert_int_equal(config_get(&in, &got), 0);
    assert_string_equal(got.name, "a");
    assert_string_equal(got.restore, "there");
    assert_string_equal(c.passphrase, "twelve bytes and more");
    assert_string_equal(got.passphrase, "");
    assert_true(got.network.mdns_off && net_addr_same_ip(&got.network.virtual_addr, &c.network.virtual_addr));
}

static void the_virtual_address_is_the_endpoint_unless_there_is_another(void **state)
{
    struct role_start s = {.listen = {.family = 4, .port = 6443},
                           .network = {.virtual_addr = {.family = 6, .ip = {0x20, 1, [15] = 1}}}};
    (void)state;
    config_virtual_endpoint(&s);
    assert_string_equal(s.endpoint, "[2001::1]:6443");
    s.network.virtual_addr = (struct net_addr){.family = 4, .ip = {192, 0, 2, 1}};
    config_virtual_endpoint(&s);
    assert_string_equal(s.endpoint, "[2001::1]:6443");
}

#define HASH "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define TOKEN "abcdef.0123456789abcdef"

static void a_worker_joins_by_default(void **state)
{
    static const char text[] = "join:\n  endpoints: ['192.0.2.1:6443', cp.example:6443]\n  token: " TOKEN
                               "\n  ca_hash: " HASH "\n";
    unsigned char buffer[LIMIT_IMSG_BYTES];
    struct config c, got;
    struct err err = {0};
    struct imsg_out m;
    struct imsg_in in;
    (void)state;
    assert_int_equal(config_parse("f", str_of(text), &c, &err), 0);
    assert_int_equal(c.join.role, JOIN_WORKER);
    assert_string_equal(c.join.endpoints, "192.0.2.1:6443,cp.example:6443");
    assert_string_equal(c.join_token, TOKEN);
    assert_string_equal(c.join.ca_hash, HASH);
    imsg_begin(&m, buffer, sizeof buffer, MSG_DONE, 0);
    config_put(&m, &c);
    assert_int_equal(imsg_parse(&in, m.p, m.n), 0);
    assert_int_equal(config_get(&in, &got), 0);
    assert_memory_equal(&got.join, &c.join, sizeof c.join);
    assert_string_equal(got.join_token, ""); /* it goes as a file in memory */
    assert_int_equal(config_parse("f", STR("join: {endpoints: ['a:1'], role: control-plane}"), &c, &err), 0);
    assert_int_equal(c.join.role, JOIN_CONTROL_PLANE);
    assert_int_equal(config_parse("f", STR("join: {token: \uFEFF" TOKEN "}"), &c, &err), 0);
    assert_string_equal(c.join_token, TOKEN);
    assert_int_equal(config_parse("f", STR("join: {token: " TOKEN "}"), &c, &err), 0);
    assert_int_equal(c.join.role, JOIN_WORKER); /* of a cluster on the LAN */
    assert_string_equal(c.join.endpoints, "");
    assert_int_equal(config_parse("f", STR("name: a\n"), &c, &err), 0);
    assert_int_equal(c.join.role, JOIN_NONE);
}

static void what_join_says_wrongly_is_told_with_its_place(void **state)
{
    static const struct {
        const char *text, *told;
    } cases[] = {
        {"join:\n  endpoints: []\n", "line 2, column 3: 'endpoints': expected 1 to 8 addresses"},
        {"join:\n  endpoints: [a:1, nowhere]\n", "line 2, column 20: expected HOST:PORT"},
        {"join:\n  endpoints: ['a:1,b:2']\n", "expected HOST:PORT"},
        {"join:\n  endpoints: [a:1]\n  token: abc\n", "line 3, column 3: 'token': expected a bootstrap token"},
        {"join:\n  endpoints: [a:1]\n  token: ABCDEF.0123456789abcdef\n", "expected a bootstrap token"},
        {"join:\n  endpoints: [a:1]\n  ca_hash: sha256:00\n", "line 3, column 3: 'ca_hash': expected sha256: and the 64"},
        {"join:\n  endpoints: [a:1]\n  role: master\n", "line 3, column 3: 'role': expected worker or control-plane"},
        {"join:\n  server: a:1\n", "line 2, column 3: 'server': expected one of endpoints, token, ca_hash, role"},
        {"ca:\n  cert: '-----BEGIN '\n  key: '-----BEGIN '\njoin:\n  endpoints: [a:1]\n", "expected either ca or join"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct config c;
        struct err err = {0};
        assert_int_equal(config_parse("f", str_of(cases[i].text), &c, &err), -E_INVALID);
        if (!strstr(err.text, cases[i].told))
            fail_msg("%s\n  told: %s\n  expected: %s", cases[i].text, err.text, cases[i].told);
    }
}

static void domains_have_no_case(void **state)
{
    static struct config c;
    struct err err = {0};
    (void)state;
    if (config_parse("", STR("endpoint: Q.test:1\njoin: {endpoints: ['Q.test:1']}\ncluster: {domain: Q.lan}\n"
                             "network: {search: [Q.test], ntp: [Q.test]}\napi: {cert_sans: ['*.Q.test']}\n"
                             "registries: [{host: 'Q.test:1', mirrors: [M.test]}]\nstore: {peers: ['Q.test:1']}\n"
                             "outbound: {https_proxy: 'http://P.test:1', no_proxy: [P.test]}\n"
                             "dns: {forward: [{domain: Q.test, servers: [192.0.2.1]}], rewrites: [{from: Q.a, to: Q.b}]}"), &c, &err) < 0)
        fail_msg("%s", err.text);
    assert_null(strchr(c.settings, 'Q'));
    assert_string_equal(c.endpoint, "q.test:1");
    assert_string_equal(c.cluster.domain, "q.lan");
    assert_true(config_join_set(&c.join, c.join_token, CONFIG_JOIN_ENDPOINTS, STR("Q.test:1")));
    assert_int_equal(config_parse("", STR("store: {etcd: {endpoints: ['http://Q.test:1']}}"), &c, NULL), 0);
    assert_int_equal(config_parse("", STR("dns: {forward: [{domain: Cluster.Local, servers: [192.0.2.1]}]}"), &c, NULL), -E_INVALID);
}

static void the_supervisor_learns_which_sections_are_present(void **state)
{
    static const struct {
        const char *text;
        bool kernel, firewall;
    } rows[] = {
        {"name: kernel", false, false},
        {"kernel:\nfirewall:\n", false, false},
        {"kernel: {}", true, false},
        {"firewall: {nodes: [192.0.2.0/24]}", false, true},
    };
    static unsigned char buffer[LIMIT_IMSG_BYTES];
    static struct config parsed, got;
    struct imsg_out m;
    struct imsg_in in;
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct err problem = {0};
        if (config_parse("f", str_of(rows[i].text), &parsed, &problem) < 0)
            fail_msg("%s", problem.text);
        imsg_begin(&m, buffer, sizeof buffer, MSG_DONE, 0);
        config_put(&m, &parsed);
        assert_int_equal(imsg_parse(&in, m.p, m.n), 0);
        assert_int_equal(config_get(&in, &got), 0);
        assert_int_equal(got.sections.kernel, rows[i].kernel);
        assert_int_equal(got.sections.firewall, rows[i].firewall);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_supervisor_learns_which_sections_are_present),
        cmocka_unit_test(the_table_is_a_tree_and_each_leaf_is_described),
        cmocka_unit_test(roles_see_no_secret),
        cmocka_unit_test(every_key_is_read),
        cmocka_unit_test(domains_have_no_case),
        cmocka_unit_test(text_keeps_its_spelling),
        cmocka_unit_test(mistakes_that_earlier_releases_accepted_are_only_reported),
        cmocka_unit_test(an_empty_file_means_defaults),
        cmocka_unit_test(what_is_wrong_is_named_with_its_place),
        cmocka_unit_test(a_certificate_without_its_key_is_refused),
        cmocka_unit_test(a_ca_that_could_sign_nothing_is_refused),
        cmocka_unit_test(it_survives_the_way_to_init),
        cmocka_unit_test(the_virtual_address_is_the_endpoint_unless_there_is_another),
        cmocka_unit_test(a_worker_joins_by_default),
        cmocka_unit_test(what_join_says_wrongly_is_told_with_its_place),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
