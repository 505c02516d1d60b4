/* Which addresses count as one client. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/net/holder.h"
#include "lib/port/net.h"

static void only_global_ipv6_addresses_count_by_network(void **state)
{
    static const char *const cases[][2] = {
        {"32.1.13.184:80", "address 32.1.13.184"},
        {"[2001:db8:0:1::1]:80", "address 2001:db8:0:1::/64"},
        {"[2001:db8:0:1:ffff::2]:81", "address 2001:db8:0:1::/64"},
        {"[2001:db8:0:2::1]:80", "address 2001:db8:0:2::/64"},
        {"[fd00::1]:80", "address fd00::1"},
        {"[fe80::1%2]:80", "address fe80::1%2"},
        {"[::1]:80", "address ::1"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct net_addr address;
        assert_int_equal(net_addr_parse(str_of(cases[i][0]), true, &address), 0);
        assert_string_equal(holder_of_address(&address).text, cases[i][1]);
        assert_string_equal(holder_of_endpoint(str_of(cases[i][0])).text, cases[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_global_ipv6_addresses_count_by_network),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
