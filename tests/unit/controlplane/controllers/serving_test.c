/* No node gets a certificate that would pass for the API. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "controlplane/controllers/objects/serving.h"

static const char *asked(struct arena *a, const char *name, const char *ip)
{
    static const struct net_addr api[CTL_API_ADDRS] = {{.family = 4, .ip = {192, 0, 2, 100}, .port = 6443}};
    struct csr_info info = {.common_name = "system:node:n1", .orgs = {"system:nodes"}, .org_count = 1, .dns_count = 1,
                            .ip_count = 1};
    struct serving_request r = {
        .user = STR("system:node:n1"), .usages = CTL_USAGE_SERVER, .info = &info, .api_addrs = api,
        .cluster = &cluster_net_default};
    snprintf(info.dns[0], sizeof info.dns[0], "%s", name);
    assert_int_equal(net_addr_parse(str_of(ip), false, &info.ips[0]), 0);
    return serving_refused(a, &r);
}

static void other_names_and_addresses_of_the_api_are_refused(void **state)
{
    struct arena a CLEANUP_ARENA;
    (void)state;
    arena_init(&a, 65536);
    assert_non_null(strstr(asked(&a, "n1", "192.0.2.100"), "address of the API server"));
    assert_non_null(strstr(asked(&a, "kubernetes", "192.0.2.7"), "not the node's name"));
    struct csr_info info = {.common_name = "system:node:kubernetes.default.svc", .orgs = {"system:nodes"}, .org_count = 1,
                            .dns = {"kubernetes.default.svc"}, .dns_count = 1};
    const struct serving_request r = {.user = str_of(info.common_name), .usages = CTL_USAGE_SERVER, .info = &info};
    assert_non_null(strstr(serving_refused(&a, &r), "name of the API server"));
    assert_non_null(strstr(asked(&a, "n1", "10.96.0.1"), "not a valid node address"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(other_names_and_addresses_of_the_api_are_refused)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
