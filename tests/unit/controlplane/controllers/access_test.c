/* CertificateSigningRequests, aggregated roles, token Secrets and the CA's ConfigMap. */
#include "objects_fixture.h"

#define REQUESTS "/apis/certificates.k8s.io/v1/certificatesigningrequests"
#define ROLES    "/apis/rbac.authorization.k8s.io/v1/clusterroles"
#define SECRET                                                                             \
    "{'metadata':{'namespace':'ns','name':'t','creationTimestamp':'2023-11-14T22:13:20Z'," \
    "'annotations':{'kubernetes.io/service-account.name':'a'}}}"

static struct unit_fixture f;

static int teardown(void **state)
{
    (void)state;
    unit_close(&f);
    return mem_live_count() == 0 ? 0 : -1;
}

/* Created five hours ago, and decided now. */
static void request(const char *name, const char *condition, const char *certificate)
{
    objects_change(&f, REQUESTS, "ADDED",
                   "{'metadata':{'name':'%s','creationTimestamp':'2023-11-14T17:13:20Z'},'status':{"
                   "'certificate':'%s','conditions':[{'type':'%s','status':'True','lastUpdateTime':"
                   "'2023-11-14T22:13:20Z'}]}}",
                   name, certificate, condition);
}

static void a_request_is_kept_from_the_time_of_its_decision(void **state)
{
    (void)state;
    objects_begin(&f, certificates_start);
    request("issued", "Approved", "eA==");
    request("denied", "Denied", "");
    request("unissued", "Approved", "");
    unit_pass(&f, 3590 * 1000);
    assert_null(unit_write(&f, "DELETE", REQUESTS));
    objects_wait(&f, 15);
    objects_accept(&f, "DELETE", REQUESTS "/issued", "");
    objects_accept(&f, "DELETE", REQUESTS "/denied", "");
    assert_null(unit_write(&f, "DELETE", REQUESTS));
    unit_pass(&f, 23 * 3600 * 1000);
    objects_accept(&f, "DELETE", REQUESTS "/unissued", "");
}

static void rules_are_aggregated_selector_by_selector(void **state)
{
    static const char *const roles[][3] = {{"a", "second", "'3'"},
                                           {"c", "first", "'2'"},
                                           {"b", "first", "'1'"},
                                           {"d", "second", "'1'"}};
    (void)state;
    objects_begin(&f, aggregation_start);
    for (size_t i = 0; i < 4; i++)
        objects_send(&f, ROLES, "ADDED",
                     "{'metadata':{'name':'%s','labels':{'%s':''}},'rules':[{'verbs':[%s]}]}",
                     roles[i][0], roles[i][1], roles[i][2]);
    objects_change(&f, ROLES, "ADDED",
                   "{'metadata':{'name':'all'},'aggregationRule':{'clusterRoleSelectors':[{"
                   "'matchLabels':{'first':''}},{'matchLabels':{'second':''}}]}}");
    objects_accept(&f, "PUT", ROLES "/all?fieldManager=clusterrole-aggregation-controller",
                   "'rules':[{'verbs':['1']},{'verbs':['2']},{'verbs':['3']}]");
}

static void a_token_secret_waits_for_its_account_and_leaves_its_list(void **state)
{
    (void)state;
    objects_begin(&f, account_secrets_start);
    objects_change(&f, "/api/v1/secrets", "ADDED", SECRET);
    objects_change(&f, "/api/v1/serviceaccounts", "ADDED",
                   "{'metadata':{'namespace':'ns','name':'a'},'secrets':[{'name':'t'},{'name':"
                   "'other'}]}");
    objects_wait(&f, 3);
    assert_null(unit_write(&f, "DELETE", "/"));
    objects_change(&f, "/api/v1/secrets", "DELETED", SECRET);
    objects_accept(&f, "PUT", "/api/v1/namespaces/ns/serviceaccounts/a",
                   "'secrets':[{'name':'other'}]");
}

static int sign_nothing(void *ctx, const struct json *claims,
                        void (*done)(void *arg, int rc, struct str token), void *arg)
{
    (void)claims, (void)done, (void)arg;
    ++*(int *)ctx;
    return -E_UNAVAILABLE;
}

static void a_token_secret_gets_only_what_it_lacks(void **state)
{
    static const char secret[] =
        "{'metadata':{'namespace':'ns','name':'t','annotations':{"
        "'kubernetes.io/service-account.name':'a'}},'data':{'namespace':'eA==','token':'%s'}}";
    int signings = 0;
    (void)state;
    objects_begin(&f, account_secrets_start);
    f.ctl.ca_pem = STR("ca");
    f.ctl.sign = sign_nothing;
    f.ctl.client_ctx = &signings;
    objects_change(&f, "/api/v1/serviceaccounts", "ADDED",
                   "{'metadata':{'namespace':'ns','name':'a'}}");
    objects_change(&f, "/api/v1/secrets", "ADDED", secret, "eQ==");
    assert_non_null(strstr(unit_write(&f, "PUT", "/")->body, "service-account.uid\":\"a\""));
    objects_accept(&f, "PUT", "/api/v1/namespaces/ns/secrets/t",
                   "{'namespace':'eA==','token':'eQ==','ca.crt':'Y2E='}");
    assert_int_equal(signings, 0);
    objects_change(&f, "/api/v1/secrets", "MODIFIED", secret, "");
    assert_int_not_equal(signings, 0);
}

static void a_token_secret_without_an_account_is_deleted(void **state)
{
    (void)state;
    objects_begin(&f, account_secrets_start);
    objects_change(&f, "/api/v1/secrets", "ADDED", SECRET);
    objects_wait(&f, 3);
    objects_accept(&f, "DELETE", "/api/v1/namespaces/ns/secrets/t", "");
}

static void the_description_of_the_ca_is_restored(void **state)
{
    (void)state;
    objects_begin(&f, root_ca_start);
    f.ctl.ca_pem = STR("ca");
    objects_send(
        &f, "/api/v1/configmaps", "ADDED",
        "{'metadata':{'namespace':'ns','name':'kube-root-ca.crt'},'data':{'ca.crt':'ca'}}");
    objects_change(&f, "/api/v1/namespaces", "ADDED", "{'metadata':{'name':'ns'}}");
    objects_accept(&f, "PUT", "/api/v1/namespaces/ns/configmaps/", "kubernetes.io/description");
}

int main(void)
{
#define T(x) cmocka_unit_test_teardown(x, teardown)
    const struct CMUnitTest tests[] = {
        T(a_request_is_kept_from_the_time_of_its_decision),
        T(rules_are_aggregated_selector_by_selector),
        T(a_token_secret_waits_for_its_account_and_leaves_its_list),
        T(a_token_secret_gets_only_what_it_lacks),
        T(a_token_secret_without_an_account_is_deleted),
        T(the_description_of_the_ca_is_restored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
