/* Paths of mounts that validation accepts, but that the runtime cannot be given. */
#include "resources_fixture.h"

/* Cut at its NUL, a path would lead elsewhere than validation and admission policies have seen. */
static void a_path_is_not_altered_to_mount_it(void **state)
{
    static const char *const cases[][3] = {
        {"\"emptyDir\":{}", "\"mountPath\":\"/e\",\"subPath\":\"own/..\\u0000\"", "subPath"},
        {"\"emptyDir\":{}", "\"mountPath\":\"/e\",\"subPathExpr\":\"$(K)\"", "subPath"},
        {"\"emptyDir\":{}", "\"mountPath\":\"/e\\u0000x\"", "mountPath"},
        {"\"emptyDir\":{}",
         "\"mountPath\":\"/e\"}],\"terminationMessagePath\":\"/m\\u0000x\",\"ports\":[{",
         "terminationMessagePath"},
        {"\"hostPath\":{\"path\":\"/own/..\\u0000\",\"type\":\"DirectoryOrCreate\"}",
         "\"mountPath\":\"/e\"", "hostPath"}};
    (void)state;
    configure("");
    api_put(&w, "secrets", "default", "s",
            "{\"metadata\":{\"name\":\"s\",\"namespace\":\"default\"},\"data\":{\"K\":\"/w==\"}}");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        api_put_pod(&w, arena_printf(&a, "p%zu", i),
                    arena_printf(&a,
                                 "\"volumes\":[{\"name\":\"e\",%s}],\"containers\":[{\"name\":"
                                 "\"app\",\"image\":\"i\","
                                 "\"envFrom\":[{\"secretRef\":{\"name\":\"s\"}}],\"volumeMounts\":["
                                 "{\"name\":\"e\",%s}]}]",
                                 cases[i][0], cases[i][1]));
        world_run(&w, 3000);
        assert_null(rt_container(&w, "app"));
        assert_true(api_has_event(&w, i < 4 ? "Failed" : "FailedMount",
                                  arena_printf(&a, "%s must be", cases[i][2])));
    }
    assert_int_equal(rt_count(&w, "host_path"), 0);
}

static void put_bound_claim(const char *name, const char *kind, const char *path)
{
    api_put(&w, "persistentvolumes", "", name,
            quoted(arena_printf(&a,
                                "{'metadata':{'name':'%s'},"
                                "'spec':{'claimRef':{'uid':'%s'},'%s':{'path':'%s'}}}",
                                name, name, kind, path)));
    api_put(&w, "persistentvolumeclaims", "default", name,
            quoted(arena_printf(&a,
                                "{'metadata':{'name':'%s','namespace':'default','uid':'%s'},"
                                "'spec':{'volumeName':'%s'},'status':{'phase':'Bound'}}",
                                name, name, name)));
}

static void nor_is_that_of_a_persistent_volume(void **state)
{
    static const char *const kinds[] = {"hostPath", "local"};
    (void)state;
    configure("");
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        const char *name = arena_printf(&a, "v%zu", i);
        put_bound_claim(name, kinds[i], "/own/..\\u0000");
        api_put_pod(&w, name,
                    quoted(arena_printf(
                        &a,
                        "'volumes':[{'name':'e','persistentVolumeClaim':{'claimName':'%s'}}],"
                        "'containers':[{'name':'app','image':'i',"
                        "'volumeMounts':[{'name':'e','mountPath':'/e'}]}]",
                        name)));
        world_run(&w, 3000);
        assert_null(rt_container(&w, "app"));
        assert_true(
            api_has_event(&w, "FailedMount", arena_printf(&a, "%s.path must be", kinds[i])));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_path_is_not_altered_to_mount_it),
        T(nor_is_that_of_a_persistent_volume),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
