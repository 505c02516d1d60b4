/* Jobs: which pods are made, and that each is counted once. */
#include "unit_fixture.h"

#define JOBS   "/apis/batch/v1/jobs"
#define STATUS "/apis/batch/v1/namespaces/ns/jobs/j/status"
#define PODS   "/api/v1/namespaces/ns/pods"

static struct unit_fixture f;

static int teardown(void **state)
{
    (void)state;
    unit_close(&f);
    return mem_live_count() == 0 ? 0 : -1;
}

static const char *job(const char *spec, const char *status, int revision)
{
    static char text[2][2048];
    static unsigned turn;
    char *at = text[turn++ % 2];
    snprintf(at, sizeof text[0],
             "{\"apiVersion\":\"batch/v1\",\"kind\":\"Job\",\"metadata\":{\"name\":\"j\",\"namespace\":\"ns\",\"uid\":\"job\","
             "\"resourceVersion\":\"%d\"},\"spec\":{%s,\"selector\":{\"matchLabels\":{\"job\":\"j\"}},\"template\":{\"metadata\":{"
             "\"labels\":{\"job\":\"j\"}},\"spec\":{\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"c\"}]}}},"
             "\"status\":{%s\"ready\":0,\"terminating\":0%s%s%s}}",
             revision, spec, strstr(status, "startTime") ? "" : "\"startTime\":\"2023-11-14T22:00:00Z\",", strstr(status, "uncounted") ? "" : ",\"uncountedTerminatedPods\":{}", status[0] ? "," : "", status);
    return at;
}

/* more: further metadata, beginning with a comma. A name in capitals has no finalizer. */
static const char *pod(const char *name, const char *phase, const char *more)
{
    static char text[8][1024];
    static unsigned turn;
    char *at = text[turn++ % 8];
    snprintf(at, sizeof text[0],
             "{\"metadata\":{\"name\":\"%s\",\"namespace\":\"ns\",\"uid\":\"%s\",\"labels\":{\"job\":\"j\"},%s\"ownerReferences\":[{"
             "\"controller\":true,\"kind\":\"Job\",\"name\":\"j\",\"uid\":\"job\"}]%s},\"status\":{\"phase\":\"%s\","
             "\"containerStatuses\":[{\"name\":\"c\",\"state\":{\"terminated\":{\"exitCode\":3,\"finishedAt\":\"2023-11-14T22:10:00Z\"}}}]}}",
             name, name, name[0] >= 'a' ? "\"finalizers\":[\"batch.kubernetes.io/job-tracking\"]," : "", more, phase);
    return at;
}

static const char *all(const char *a, const char *b, const char *c)
{
    static char text[4096];
    snprintf(text, sizeof text, "%s%s%s%s%s", a, b ? "," : "", b ? b : "", c ? "," : "", c ? c : "");
    return text;
}

static void begin(const char *spec, const char *status, const char *pods)
{
    unit_open(&f);
    unit_start(&f, job_start);
    unit_list(&f, JOBS, 100, job(spec, status, 90));
    unit_list(&f, "/api/v1/pods", 100, pods);
}

/* The status that was written, answered; has: what it must say, or NULL. */
static void status_says(const char *has, const char *has_not)
{
    struct script_call *c = unit_write(&f, "PUT", STATUS);
    assert_non_null(c);
    const char *status = strstr(c->body, "\"status\":{\"");
    assert_non_null(status);
    if (has && !strstr(status, has))
        fail_msg("%s is not in %s", has, status);
    if (has_not && strstr(status, has_not))
        fail_msg("%s is in %s", has_not, status);
    script_answer(c, 200, "{\"metadata\":{\"resourceVersion\":\"100\"}}");
    unit_pass(&f, 1);
}

static int count_open(const char *method, const char *path)
{
    int n = 0;
    for (int i = 0; i < f.s.count; i++)
        n += f.s.calls[i].open && !strcmp(f.s.calls[i].method, method) && !strncmp(f.s.calls[i].path, path, strlen(path));
    return n;
}

static void an_ended_pod_is_noted_then_let_go_then_counted(void **state)
{
    (void)state;
    begin("\"completions\":2,\"parallelism\":1,\"backoffLimit\":6", "", pod("a", "Succeeded", ""));
    assert_null(unit_write(&f, "PATCH", PODS "/a"));
    assert_null(unit_write(&f, "POST", PODS));
    status_says("\"uncountedTerminatedPods\":{\"succeeded\":[\"a\"]}", "\"succeeded\":1");
    struct script_call *c = unit_write(&f, "PATCH", PODS "/a");
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"$deleteFromPrimitiveList/finalizers\":[\"batch.kubernetes.io/job-tracking\"]"));
}

static void what_was_noted_is_counted_once(void **state)
{
    (void)state;
    /* Noted before a crash: `a` still has its finalizer, `B` has lost it, `c` is gone. */
    begin("\"completions\":9,\"parallelism\":0,\"backoffLimit\":6",
          "\"succeeded\":1,\"uncountedTerminatedPods\":{\"succeeded\":[\"a\",\"B\",\"c\"]}",
          all(pod("a", "Succeeded", ""), pod("B", "Succeeded", ""), NULL));
    struct script_call *c = unit_write(&f, "PUT", STATUS);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"succeeded\":3"));
    status_says("\"uncountedTerminatedPods\":{\"succeeded\":[\"a\"]}", NULL);
    assert_non_null(unit_write(&f, "PATCH", PODS "/a"));
    assert_null(unit_write(&f, "PATCH", PODS "/B"));
}

static void the_end_comes_when_all_are_counted(void **state)
{
    (void)state;
    begin("\"completions\":1,\"parallelism\":1,\"backoffLimit\":6",
          "\"uncountedTerminatedPods\":{\"succeeded\":[\"A\"]},\"conditions\":[{\"type\":\"SuccessCriteriaMet\",\"status\":\"True\","
          "\"reason\":\"CompletionsReached\",\"message\":\"Reached expected number of succeeded pods\"}]",
          pod("A", "Succeeded", ""));
    status_says("\"type\":\"Complete\"", NULL);
    assert_non_null(strstr(f.events, "Job completed"));
    unit_close(&f);
    /* Begun by a machine whose clock is ahead. */
    begin("\"completions\":1,\"parallelism\":1,\"backoffLimit\":6",
          "\"startTime\":\"2023-11-14T22:20:00Z\",\"uncountedTerminatedPods\":{\"succeeded\":[\"A\"]}", pod("A", "Succeeded", ""));
    status_says("\"completionTime\":\"2023-11-14T22:20:00Z\"", NULL);
}

static void pods_are_replaced_after_a_delay(void **state)
{
    (void)state;
    begin("\"completions\":1,\"parallelism\":1,\"backoffLimit\":6", "\"failed\":1", pod("A", "Failed", ""));
    /* It ended ten minutes ago, as did no other. */
    assert_non_null(unit_write(&f, "POST", PODS));
    unit_close(&f);
    begin("\"completions\":1,\"parallelism\":1,\"backoffLimit\":6", "\"failed\":1",
          "{\"metadata\":{\"name\":\"A\",\"namespace\":\"ns\",\"uid\":\"A\",\"labels\":{\"job\":\"j\"},\"ownerReferences\":[{\"controller\":true,"
          "\"kind\":\"Job\",\"name\":\"j\",\"uid\":\"job\"}]},\"status\":{\"phase\":\"Failed\",\"containerStatuses\":[{\"state\":{"
          "\"terminated\":{\"exitCode\":1,\"finishedAt\":\"2023-11-14T22:13:17Z\"}}}]}}");
    unit_pass(&f, 6000);
    assert_null(unit_write(&f, "POST", PODS));
    unit_pass(&f, 2000);
    assert_non_null(unit_write(&f, "POST", PODS));
}

static void indexes_that_are_free_get_pods(void **state)
{
    (void)state;
#define INDEX(n) ",\"annotations\":{\"batch.kubernetes.io/job-completion-index\":\"" #n "\"}"
    begin("\"completions\":6,\"parallelism\":3,\"completionMode\":\"Indexed\",\"backoffLimit\":6", "\"completedIndexes\":\"0,2\",\"succeeded\":2",
          all(pod("a", "Succeeded", INDEX(1)), pod("b", "Running", INDEX(3)), pod("c", "Running", INDEX(3))));
    status_says("\"completedIndexes\":\"0-2\"", "\"uncountedTerminatedPods\":{\"");
    script_answer(unit_write(&f, "PATCH", PODS "/a"), 200, "{\"metadata\":{\"resourceVersion\":\"100\"}}");
    unit_pass(&f, 1);
    /* Two worked on the same: one is let go without being counted, before anything is made. */
    assert_int_equal(count_open("PATCH", PODS), 1);
    assert_int_equal(count_open("POST", PODS), 0);
    unit_close(&f);
    begin("\"completions\":6,\"parallelism\":3,\"completionMode\":\"Indexed\",\"backoffLimit\":6",
          "\"completedIndexes\":\"0-2\",\"succeeded\":3,\"active\":1", pod("b", "Running", INDEX(4)));
    struct script_call *c = unit_write(&f, "POST", PODS);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"generateName\":\"j-3-\""));
    assert_non_null(strstr(c->body, "\"hostname\":\"j-3\""));
    assert_non_null(strstr(c->body, "{\"name\":\"JOB_COMPLETION_INDEX\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":"
                                    "\"metadata.labels['batch.kubernetes.io/job-completion-index']\"}}}"));
}

static void a_failed_index_counts_its_failures(void **state)
{
    (void)state;
    begin("\"completions\":2,\"parallelism\":2,\"completionMode\":\"Indexed\",\"backoffLimit\":99,\"backoffLimitPerIndex\":2", "\"failedIndexes\":\"\",\"active\":1",
          all(pod("a", "Failed", ",\"annotations\":{\"batch.kubernetes.io/job-completion-index\":\"0\",\"batch.kubernetes.io/job-index-failure-count\":\"1\"}"),
              pod("b", "Running", INDEX(1)), NULL));
    /* It is not let go before another has taken over its count. */
    assert_null(unit_write(&f, "PATCH", PODS "/a"));
    struct script_call *c = unit_write(&f, "POST", PODS);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"batch.kubernetes.io/job-index-failure-count\":\"2\""));
    unit_close(&f);
    begin("\"completions\":2,\"parallelism\":2,\"completionMode\":\"Indexed\",\"backoffLimit\":99,\"backoffLimitPerIndex\":2", "\"failedIndexes\":\"\",\"active\":1",
          all(pod("a", "Failed", ",\"annotations\":{\"batch.kubernetes.io/job-completion-index\":\"0\",\"batch.kubernetes.io/job-index-failure-count\":\"2\"}"),
              pod("b", "Running", INDEX(1)), NULL));
    status_says("\"failedIndexes\":\"0\"", "FailureTarget");
    assert_null(unit_write(&f, "POST", PODS));
}

static void policies_decide_what_a_failure_means(void **state)
{
    (void)state;
#define RULE(action) "\"completions\":1,\"parallelism\":1,\"backoffLimit\":0,\"podFailurePolicy\":{\"rules\":[{\"action\":\"" action \
                     "\",\"onExitCodes\":{\"operator\":\"In\",\"values\":[3]}}]}"
    begin(RULE("FailJob"), "", pod("a", "Failed", ""));
    status_says("Container c for pod ns/a failed with exit code 3 matching FailJob rule at index 0", "BackoffLimitExceeded");
    unit_close(&f);
    begin(RULE("Ignore"), "", pod("a", "Failed", ""));
    assert_null(unit_write(&f, "PUT", STATUS));
    assert_non_null(unit_write(&f, "PATCH", PODS "/a"));
    unit_close(&f);
    begin(RULE("Count"), "", pod("a", "Failed", ""));
    status_says("BackoffLimitExceeded", NULL);
}

static void a_suspended_job_gives_up_its_pods_uncounted(void **state)
{
    (void)state;
    begin("\"completions\":1,\"parallelism\":1,\"suspend\":true", "\"active\":1", pod("a", "Running", ""));
    assert_null(strstr(unit_write(&f, "PUT", STATUS)->body, "startTime"));
    status_says("\"reason\":\"JobSuspended\"", "\"uncountedTerminatedPods\":{\"");
    assert_null(unit_write(&f, "DELETE", PODS "/a"));
    script_answer(unit_write(&f, "PATCH", PODS "/a"), 200, "{\"metadata\":{\"resourceVersion\":\"100\"}}");
    unit_pass(&f, 1);
    assert_non_null(unit_write(&f, "DELETE", PODS "/a"));
}

static void pods_of_a_job_that_is_gone_are_let_go(void **state)
{
    (void)state;
    begin("\"completions\":1,\"parallelism\":1", "\"active\":1", pod("a", "Running", ""));
    unit_event(&f, JOBS, "DELETED", job("\"completions\":1,\"parallelism\":1", "", 101));
    assert_null(unit_write(&f, "PATCH", PODS "/a"));
    unit_event(&f, "/api/v1/pods", "MODIFIED",
               pod("a", "Running", ",\"resourceVersion\":\"102\",\"deletionTimestamp\":\"2023-11-14T22:13:20Z\""));
    assert_non_null(unit_write(&f, "PATCH", PODS "/a"));
}

static void past_its_deadline_it_fails_once_its_pods_are_gone(void **state)
{
    static const char spec[] = "\"completions\":1,\"parallelism\":1,\"activeDeadlineSeconds\":1";
    (void)state;
    begin(spec, "\"active\":1", pod("a", "Running", ""));
    status_says("\"type\":\"FailureTarget\"", "\"type\":\"Failed\"");
    unit_close(&f);
    begin(spec, "\"failed\":1", pod("A", "Running", ",\"deletionTimestamp\":\"2023-11-14T22:13:20Z\""));
    status_says("\"terminating\":1", "\"type\":\"Failed\"");
    unit_close(&f);
    begin(spec, "\"failed\":1", "");
    status_says("\"type\":\"Failed\"", NULL);
    assert_non_null(strstr(f.events, "DeadlineExceeded"));
    unit_close(&f);
    begin("\"completions\":1,\"parallelism\":1,\"activeDeadlineSeconds\":9223372036854775807", "", "");
    assert_non_null(unit_write(&f, "POST", PODS));
}

static void rejected_pods_are_tried_each_minute_and_the_deadline_holds(void **state)
{
    (void)state;
    begin("\"completions\":1,\"parallelism\":1,\"activeDeadlineSeconds\":2100", "", ""); /* 1,300 s from now */
    for (int minute = 0; minute <= 21; minute++) {
        struct script_call *c = unit_write(&f, "POST", PODS);
        assert_non_null(c);
        script_answer(c, 403, "{\"kind\":\"Status\",\"reason\":\"Forbidden\",\"message\":\"exceeded quota\"}");
        unit_pass(&f, minute < 21 ? 60000 : 40000);
    }
    status_says("DeadlineExceeded", NULL);
}

static void an_index_does_not_both_succeed_and_fail(void **state)
{
    (void)state;
    begin("\"completions\":2,\"parallelism\":0,\"completionMode\":\"Indexed\",\"backoffLimit\":99,\"backoffLimitPerIndex\":0", "",
          all(pod("a", "Failed", INDEX(0)), pod("b", "Succeeded", INDEX(0)), NULL));
    status_says("\"completedIndexes\":\"0\",\"failedIndexes\":\"\"", NULL);
}

static void an_adopted_pod_is_counted_even_if_it_has_ended(void **state)
{
    (void)state;
    begin("\"completions\":1,\"parallelism\":1", "",
          "{\"metadata\":{\"name\":\"a\",\"namespace\":\"ns\",\"uid\":\"a\",\"labels\":{\"job\":\"j\"}},\"status\":{\"phase\":\"Succeeded\"}}");
    assert_null(unit_write(&f, "POST", PODS));
    assert_non_null(strstr(unit_write(&f, "PATCH", PODS "/a")->body, "\"finalizers\":[\"batch.kubernetes.io/job-tracking\"]"));
}

#define TEN "0123456789"

static void a_long_name_is_cut_before_the_index(void **state)
{
    (void)state;
    unit_open(&f);
    unit_start(&f, job_start);
    unit_list(&f, JOBS, 100,
              "{\"metadata\":{\"name\":\"" TEN TEN TEN TEN TEN TEN "\",\"namespace\":\"ns\",\"uid\":\"job\"},\"spec\":{\"completions\":1,"
              "\"completionMode\":\"Indexed\",\"selector\":{\"matchLabels\":{\"job\":\"j\"}},\"template\":{\"spec\":{}}}}");
    unit_list(&f, "/api/v1/pods", 100, "");
    script_answer(unit_write(&f, "PUT", "/apis/batch/v1/namespaces/ns/jobs/"), 200, "{}");
    const char *body = unit_write(&f, "POST", PODS)->body, *name = strstr(body, "\"name\":\"" TEN TEN TEN TEN TEN "01234-0-");
    assert_non_null(name);
    assert_int_equal(strcspn(name + 8, "\""), 63);
    assert_non_null(strstr(body, "\"hostname\":\"" TEN TEN TEN TEN TEN TEN "-0\""));
}

static void ready_pods_are_counted(void **state)
{
    (void)state;
    begin("\"parallelism\":2", "",
          all("{\"metadata\":{\"name\":\"a\",\"namespace\":\"ns\",\"uid\":\"a\",\"labels\":{\"job\":\"j\"},\"ownerReferences\":[{"
              "\"controller\":true,\"kind\":\"Job\",\"name\":\"j\",\"uid\":\"job\"}]},\"status\":{\"phase\":\"Running\","
              "\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\"}]}}",
              pod("b", "Running", ""), NULL));
    status_says("\"ready\":1", NULL);
}

static void the_replacement_policy_can_wait_for_a_terminating_pod(void **state)
{
    static const char deleted[] = ",\"deletionTimestamp\":\"2023-11-14T22:10:00Z\"";
    (void)state;
    begin("\"parallelism\":1,\"backoffLimit\":6,\"podReplacementPolicy\":\"Failed\"", "", pod("A", "Running", deleted));
    status_says("\"terminating\":1", NULL);
    assert_int_equal(count_open("POST", PODS), 0);
    unit_close(&f);
    begin("\"parallelism\":1,\"backoffLimit\":6,\"podReplacementPolicy\":\"TerminatingOrFailed\"", "", pod("A", "Running", deleted));
    status_says("\"terminating\":1", NULL);
    assert_int_equal(count_open("POST", PODS), 1);
}

static void indexes_beyond_reduced_completions_are_dropped(void **state)
{
    (void)state;
    begin("\"completions\":2,\"parallelism\":2,\"completionMode\":\"Indexed\"", "\"completedIndexes\":\"0,2-3\",\"succeeded\":3",
          pod("a", "Running", INDEX(1)));
    status_says("\"completedIndexes\":\"0\"", "SuccessCriteriaMet");
}

int main(void)
{
#define T(x) cmocka_unit_test_teardown(x, teardown)
    const struct CMUnitTest tests[] = {
        T(ready_pods_are_counted),
        T(the_replacement_policy_can_wait_for_a_terminating_pod),
        T(indexes_beyond_reduced_completions_are_dropped),
        T(past_its_deadline_it_fails_once_its_pods_are_gone),
        T(rejected_pods_are_tried_each_minute_and_the_deadline_holds),
        T(an_index_does_not_both_succeed_and_fail),
        T(an_adopted_pod_is_counted_even_if_it_has_ended),
        T(a_long_name_is_cut_before_the_index),
        T(an_ended_pod_is_noted_then_let_go_then_counted), T(what_was_noted_is_counted_once),
        T(the_end_comes_when_all_are_counted),             T(pods_are_replaced_after_a_delay),
        T(indexes_that_are_free_get_pods),                 T(a_failed_index_counts_its_failures),
        T(policies_decide_what_a_failure_means),           T(a_suspended_job_gives_up_its_pods_uncounted),
        T(pods_of_a_job_that_is_gone_are_let_go),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
