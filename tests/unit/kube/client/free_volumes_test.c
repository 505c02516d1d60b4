/* The volume index finds the same PersistentVolume as a linear scan, under random changes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "echo.h"
#include "kube/client/free_volumes.h"
#include "lib/base/prng.h"

enum { VOLUMES = 150, ROUNDS = 1500, ANY = 3 };

struct shape {
    int modes, size, class, block;
    int tier, zone; /* of a claim ANY is no requirement; a volume of ANY zone is reached from all */
};

static const char *const modes[] = {"", "\"ReadWriteOnce\"", "\"ReadOnlyMany\"",
                                    "\"ReadWriteOnce\",\"ReadOnlyMany\""};

static struct shape draw(struct prng *r)
{
    int n = (int)prng_below(r, 1 << 30);
    return (struct shape){1 + (n >> 12) % 3, 1 + (n >> 6 & 31), n & 1,
                          n >> 1 & 1,        n >> 2 & 3,        n >> 4 & 3};
}

static const char *spec_of(struct arena *a, struct shape s)
{
    return arena_printf(a,
                        "\"accessModes\":[%s],\"storageClassName\":\"c%d\",\"volumeMode\":\"%s\"",
                        modes[s.modes], s.class, s.block ? "Block" : "Filesystem");
}

static int best_of(const struct shape *all, struct shape wanted)
{
    int best = -1, least = 0;
    for (int i = 0; i < VOLUMES; i++) {
        const struct shape v = all[i];
        int waste = (v.modes == 3) * 100 + v.size;
        if ((v.modes & wanted.modes) == wanted.modes && v.size >= wanted.size &&
            v.class == wanted.class && v.block == wanted.block &&
            (wanted.tier == ANY || wanted.tier == v.tier) &&
            (wanted.zone == ANY || v.zone == ANY || wanted.zone == v.zone) && i % 10 &&
            (best < 0 || waste < least)) {
            best = i;
            least = waste;
        }
    }
    return best;
}

static bool every_tenth(void *ctx, const char *volume)
{
    (void)ctx;
    return volume[2] == '0';
}

static void the_best_by_class_modes_size_selector_and_node_is_found(void **state)
{
    struct shape all[VOLUMES] = {0};
    struct cache *volumes;
    struct prng r;
    int found = 0;
    (void)state;
    prng_init(&r, 1);
    echo_begin();
    assert_int_equal(cache_set_get(echo.caches, "/api/v1/persistentvolumes", &volumes), 0);
    assert_int_equal(free_volumes_index(volumes), 0);
    echo_settle(0);
    for (int i = 0; i < ROUNDS; i++) {
        struct arena a CLEANUP_ARENA = {0};
        struct json *claim;
        arena_init(&a, 1 << 20);
        const struct shape v = all[i % VOLUMES] = draw(&r), wanted = draw(&r);
        echo_change(
            "persistentvolumes", "MODIFIED",
            "{'metadata':{'name':'%03d','labels':{'tier':'%d'}},'spec':{%s,'capacity':{'storage':'%"
            "dGi'},'nodeAffinity':{'required':{'nodeSelectorTerms':[{'matchExpressions':[{'key':'"
            "zone','operator':'%s','values':['%d']}]}]}}},'status':{'phase':'Available'}}",
            i % VOLUMES, v.tier, spec_of(&a, v), v.size, v.zone == ANY ? "NotIn" : "In", v.zone);
        const char *text = arena_printf(
            &a,
            "{\"spec\":{%s,\"resources\":{\"requests\":{\"storage\":\"%dGi\"}},\"selector\":{"
            "\"matchLabels\":{%s}}},\"node\":{\"zone\":\"%d\"}}",
            spec_of(&a, wanted), wanted.size,
            wanted.tier == ANY ? "" : arena_printf(&a, "\"tier\":\"%d\"", wanted.tier),
            wanted.zone);
        assert_int_equal(json_parse(&a, str_of(text), NULL, &claim, NULL), 0);
        const struct free_volumes_search s = {volumes,
                                              &a,
                                              claim,
                                              wanted.zone == ANY ? NULL : "n",
                                              wanted.zone == ANY ? NULL : json_get(claim, "node"),
                                              every_tenth,
                                              NULL};
        int best = best_of(all, wanted);
        assert_string_equal(json_path_cstr(free_volumes_find(&s), "metadata.name"),
                            best < 0 ? "" : arena_printf(&a, "%03d", best));
        found += best >= 0;
    }
    assert_in_range(found, ROUNDS / 2, ROUNDS - 100);
    echo_end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_best_by_class_modes_size_selector_and_node_is_found)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
