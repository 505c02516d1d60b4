/* The name and machine ID of an appliance: where they come from, and that they stay. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "drivers/host/identity.h"
#include "drivers/host/storage_names.h"
#include "kernel-glue/abi/path.h"
#include "lib/port/file.h"

/* One directory serves as the state partition and as /sys. */
struct machine {
    char path[64];
    int fd;
};

static void put(const struct machine *m, const char *dir, const char *name, const char *text)
{
    struct err err = {0};
    int fd;
    assert_int_equal(file_make_dir(m->fd, dir, 0700, (uid_t)-1, &fd, &err), 0);
    assert_int_equal(file_write_atomic(fd, name, str_of(text), 0600, &err), 0);
    close(fd);
}

/* Every board has the same DMI UUID. mac may be NULL. */
static struct machine new_machine(const char *mac)
{
    struct machine m = {.path = "/tmp/keelson-identity-XXXXXX"};
    struct err err = {0};
    assert_non_null(mkdtemp(m.path));
    assert_int_equal(file_open_dir(FILE_HERE, m.path, &m.fd, &err), 0);
    put(&m, "class/dmi/id", "product_uuid", "03000200-0400-0500-0006-000700080009\n");
    put(&m, "class/net/dummy0", "address", "00:00:00:00:00:01\n");
    if (mac) {
        put(&m, "class/net/eth0", "address", mac);
        put(&m, "class/net/eth0", "device", "");
    }
    return m;
}

static void remove_machine(const struct machine *m)
{
    struct err err = {0};
    int tmp_fd;
    close(m->fd);
    assert_int_equal(file_open_dir(FILE_HERE, "/tmp", &tmp_fd, &err), 0);
    assert_int_equal(path_remove_tree(tmp_fd, m->path + strlen("/tmp/")), 0);
    close(tmp_fd);
}

static struct host_identity boot(const struct machine *m, const char *configured, const char *dhcp)
{
    const struct host_identity_sources sources = {m->fd, m->fd, configured, dhcp};
    struct host_identity id;
    struct err err = {0};
    assert_int_equal(host_identity_resolve(&sources, &id, &err), 0);
    return id;
}

static struct host_identity first_boot(const char *mac, const char *dhcp)
{
    const struct machine m = new_machine(mac);
    const struct host_identity id = boot(&m, "", dhcp);
    remove_machine(&m);
    return id;
}

static void a_new_node_waits_for_dhcp_and_keeps_its_name(void **state)
{
    const struct machine m = new_machine("52:54:00:00:00:01\n");
    (void)state;
    assert_true(boot(&m, "", NULL).provisional);
    const struct host_identity first = boot(&m, "", "attic");
    assert_string_equal(first.name, "attic");
    assert_int_equal(strlen(first.machine_id), 32);
    put(&m, "keys", "ca.pem", "x");
    const struct host_identity later = boot(&m, "", NULL);
    assert_false(later.provisional);
    assert_string_equal(later.name, "attic");
    assert_string_equal(later.machine_id, first.machine_id);
    assert_string_equal(boot(&m, "", "cellar").name, "attic");
    remove_machine(&m);
}

static void equal_boards_get_different_names_and_ids(void **state)
{
    const struct host_identity a = first_boot("52:54:00:00:00:01\n", "");
    const struct host_identity again = first_boot("52:54:00:00:00:01\n", "keelson");
    (void)state;
    assert_int_equal(strlen(a.name), strlen("keelson-12345678"));
    assert_string_equal(a.name, again.name);
    assert_string_not_equal(a.machine_id, again.machine_id);
    assert_string_not_equal(a.name, first_boot("52:54:00:00:00:02\n", "").name);
    assert_string_not_equal(first_boot(NULL, "").name, first_boot(NULL, "").name);
}

static void a_configured_name_wins_and_outlasts_the_file(void **state)
{
    const struct machine m = new_machine(NULL);
    const struct host_identity first = boot(&m, "", "attic");
    (void)state;
    assert_string_equal(boot(&m, "db1.example", "attic").name, "db1.example");
    assert_string_equal(boot(&m, "", "attic").name, "db1.example");
    assert_string_equal(boot(&m, "", "attic").machine_id, first.machine_id);
    remove_machine(&m);
}

static void a_released_node_keeps_name_and_machine_id(void **state)
{
    static const char *const data[] = {"keys", "store", "node"};
    (void)state;
    for (size_t i = 0; i < sizeof data / sizeof data[0]; i++) {
        const struct machine m = new_machine("52:54:00:00:00:01\n");
        put(&m, data[i], "file", "x");
        const struct host_identity id = boot(&m, "", "attic");
        assert_string_equal(id.name, "keelson");
        assert_string_equal(id.machine_id,
                            "a5c02e8f924071b36ebe2ded30ee3e18"); /* as 0.1.0 reports */
        remove_machine(&m);
    }
}

static void a_damaged_identity_never_renames_the_node(void **state)
{
    const struct machine m = new_machine(NULL);
    const struct host_identity_sources sources = {m.fd, m.fd, "", "attic"};
    struct host_identity id;
    struct err err = {0};
    (void)state;
    put(&m, "keys", "file", "x");
    put(&m, "host", "file", "x");
    assert_int_equal(host_identity_resolve(&sources, &id, &err), -E_CORRUPT);
    assert_int_equal(file_write_atomic(m.fd, "identity", STR("0123 att"), 0600, &err), 0);
    assert_int_equal(host_identity_resolve(&sources, &id, &err), -E_CORRUPT);
    assert_non_null(strstr(err.text, "keelson.yaml"));
    assert_string_equal(boot(&m, "db1", NULL).name, "db1");
    remove_machine(&m);
}

static void read_name(const struct machine *m, const char *path, char ret_text[128])
{
    size_t n;
    assert_int_equal(storage_names_write(m->path, "0123", NULL), 0);
    assert_int_equal(file_read(m->fd, path, ret_text, 128, &n, NULL), 0);
}

static void storage_names_survive_a_power_cut_and_yield_to_the_users(void **state)
{
    struct machine m = new_machine(NULL), other = new_machine(NULL);
    char first[128], text[128];
    (void)state;
    read_name(&m, "etc/nvme/hostid", first);
    put(&m, "etc/nvme", "hostid", "");
    read_name(&m, "etc/nvme/hostid", text);
    assert_string_equal(text, first);
    put(&m, "etc/iscsi", "initiatorname.iscsi", "mine");
    read_name(&m, "etc/iscsi/initiatorname.iscsi", text);
    assert_string_equal(text, "mine");
    put(&other, "sys/class/dmi/id", "product_uuid", "another");
    read_name(&other, "etc/nvme/hostid", text);
    assert_string_not_equal(text, first);
    remove_machine(&m);
    remove_machine(&other);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_node_waits_for_dhcp_and_keeps_its_name),
        cmocka_unit_test(equal_boards_get_different_names_and_ids),
        cmocka_unit_test(a_configured_name_wins_and_outlasts_the_file),
        cmocka_unit_test(a_released_node_keeps_name_and_machine_id),
        cmocka_unit_test(a_damaged_identity_never_renames_the_node),
        cmocka_unit_test(storage_names_survive_a_power_cut_and_yield_to_the_users),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
