/* CronJobs: one job for each time, by the clock of a zone; and the end of old jobs. */
#include "unit_fixture.h"

#include "tests/unit/lib/codec/zone_files.h"

#define CRONS  "/apis/batch/v1/cronjobs"
#define JOBS   "/apis/batch/v1/jobs"
#define OWN    "/apis/batch/v1/namespaces/ns/jobs"
#define STATUS "/apis/batch/v1/namespaces/ns/cronjobs/c/status"

static struct unit_fixture f; /* it is 2023-11-14T22:13:20Z */

static int teardown(void **state)
{
    (void)state;
    unit_close(&f);
    return mem_live_count() == 0 ? 0 : -1;
}

/* state: "" (runs), "Complete", "Failed". A name with a digit was made by schedule. */
static const char *job(const char *name, const char *state, const char *more)
{
    static char text[8][1024];
    static unsigned turn;
    char *at = text[turn++ % 8];
    snprintf(at, sizeof text[0],
             "{\"apiVersion\":\"batch/v1\",\"kind\":\"Job\",\"metadata\":{\"name\":\"%s\",\"namespace\":\"ns\",\"uid\":\"%s\",\"resourceVersion\":\"50\","
             "\"ownerReferences\":[{\"controller\":true,\"kind\":\"CronJob\",\"name\":\"c\",\"uid\":\"cron\"}]%s},\"spec\":{\"ttlSecondsAfterFinished\":60},"
             "\"status\":{\"startTime\":\"2023-11-14T22:%s:00Z\",\"conditions\":[{\"type\":\"%s\",\"status\":\"%s\",\"lastTransitionTime\":"
             "\"2023-11-14T22:12:%sZ\"}]%s}}",
             name, name, strpbrk(name, "123456789") ? ",\"annotations\":{\"batch.kubernetes.io/cronjob-scheduled-timestamp\":\"x\"}" : "",
             name + strlen(name) - 2, state[0] ? state : "Complete", state[0] ? "True" : "False", name + strlen(name) - 2, more);
    return at;
}

static void begin(const char *spec, const char *status, const char *jobs)
{
    char cron[1500];
    snprintf(cron, sizeof cron,
             "{\"apiVersion\":\"batch/v1\",\"kind\":\"CronJob\",\"metadata\":{\"name\":\"c\",\"namespace\":\"ns\",\"uid\":\"cron\",\"resourceVersion\":\"90\","
             "\"creationTimestamp\":\"2023-11-14T20:00:30Z\"},\"spec\":{%s,\"successfulJobsHistoryLimit\":1,\"failedJobsHistoryLimit\":1,\"jobTemplate\":{"
             "\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{\"completions\":7}}},\"status\":{%s}}",
             spec, status);
    unit_open(&f);
    f.ctl.zones = test_zones;
    unit_start(&f, cronjob_start);
    unit_list(&f, CRONS, 100, cron);
    unit_list(&f, JOBS, 100, jobs);
}

static struct script_call *made(const char *name)
{
    struct script_call *c = unit_write(&f, "POST", OWN);
    assert_non_null(c);
    if (!strstr(c->body, name))
        fail_msg("%s is not in %s", name, c->body);
    return c;
}

static void the_last_missed_time_is_made_up_for(void **state)
{
    (void)state;
    begin("\"schedule\":\"*/10 * * * *\",\"timeZone\":\"Asia/Kolkata\"", "\"lastScheduleTime\":\"2023-11-14T21:40:00Z\"", "");
    struct script_call *c = made("\"name\":\"c-28333330\""); /* 22:10 */
    assert_non_null(strstr(c->body, "\"batch.kubernetes.io/cronjob-scheduled-timestamp\":\"2023-11-15T03:40:00+05:30\""));
    assert_non_null(strstr(c->body, "\"labels\":{\"a\":\"b\"}"));
    assert_non_null(strstr(c->body, "\"spec\":{\"completions\":7}"));
    assert_null(unit_write(&f, "PUT", STATUS));
}

static void a_time_is_made_up_for_only_within_the_deadline(void **state)
{
    (void)state;
    begin("\"schedule\":\"*/10 * * * *\",\"startingDeadlineSeconds\":190", "", ""); /* 200 s late */
    assert_null(unit_write(&f, "POST", OWN));
    unit_close(&f);
    begin("\"schedule\":\"*/10 * * * *\",\"startingDeadlineSeconds\":210", "", "");
    made("\"name\":\"c-28333330\"");
}

static void a_job_that_is_there_is_not_made_again(void **state)
{
    (void)state;
    begin("\"schedule\":\"*/10 * * * *\"", "\"lastScheduleTime\":\"2023-11-14T22:00:00Z\"", job("c-28333330", "", ""));
    assert_null(unit_write(&f, "POST", OWN));
    struct script_call *c = unit_write(&f, "PUT", STATUS);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"lastScheduleTime\":\"2023-11-14T22:10:00Z\""));
    assert_non_null(strstr(c->body, "\"active\":[{\"apiVersion\":\"batch/v1\",\"kind\":\"Job\",\"name\":\"c-28333330\""));
    /* The next one comes in its time. */
    script_answer(c, 200, "{\"metadata\":{\"resourceVersion\":\"100\"}}");
    unit_pass(&f, 1);
}

static void jobs_begin_when_their_time_comes(void **state)
{
    (void)state;
    begin("\"schedule\":\"15 * * * *\"", "\"lastScheduleTime\":\"2023-11-14T21:15:00Z\"", "");
    unit_pass(&f, 99 * 1000);
    assert_null(unit_write(&f, "POST", OWN));
    unit_pass(&f, 2 * 1000);
    made("\"name\":\"c-28333335\"");
}

static void policies_decide_who_gives_way(void **state)
{
    static const char active[] = "\"lastScheduleTime\":\"2023-11-14T22:00:00Z\",\"active\":[{\"apiVersion\":\"batch/v1\",\"kind\":\"Job\","
                                 "\"name\":\"c-28333320\",\"namespace\":\"ns\",\"resourceVersion\":\"50\",\"uid\":\"c-28333320\"}]";
    (void)state;
    begin("\"schedule\":\"*/10 * * * *\",\"concurrencyPolicy\":\"Forbid\"", active, job("c-28333320", "", ""));
    assert_null(unit_write(&f, "POST", OWN));
    unit_pass(&f, 1);
    assert_non_null(strstr(f.events, "prior execution is running and concurrency policy is Forbid"));
    unit_close(&f);
    begin("\"schedule\":\"*/10 * * * *\",\"concurrencyPolicy\":\"Replace\"", active, job("c-28333320", "", ""));
    assert_null(unit_write(&f, "POST", OWN));
    struct script_call *c = unit_write(&f, "DELETE", OWN "/c-28333320");
    assert_non_null(c);
    assert_non_null(strstr(c->body, "Background"));
    script_answer(c, 200, "{}");
    c = unit_write(&f, "PUT", STATUS);
    assert_null(strstr(c->body, "active"));
    script_answer(c, 200, "{}");
    made("\"name\":\"c-28333330\"");
}

static void what_ended_is_told_and_kept_up_to_the_limit(void **state)
{
    char jobs[4096];
    (void)state;
    snprintf(jobs, sizeof jobs, "%s,%s,%s,%s", job("c-10", "Complete", ",\"completionTime\":\"2023-11-14T22:11:00Z\""),
             job("c-12", "Complete", ",\"completionTime\":\"2023-11-14T22:12:00Z\""), job("c-11", "Failed", ""), job("manual", "", ""));
    begin("\"schedule\":\"0 0 1 1 *\",\"suspend\":true",
          "\"active\":[{\"name\":\"c-12\",\"uid\":\"c-12\"},{\"name\":\"gone\",\"uid\":\"gone\"}]", jobs);
    struct script_call *c = unit_write(&f, "PUT", STATUS);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"status\":{\"lastSuccessfulTime\":\"2023-11-14T22:12:00Z\"}"));
    script_answer(c, 200, "{\"metadata\":{\"resourceVersion\":\"100\"}}");
    unit_pass(&f, 1);
    assert_null(unit_write(&f, "DELETE", OWN "/c-11"));
    assert_null(unit_write(&f, "DELETE", OWN "/c-12"));
    script_answer(unit_write(&f, "DELETE", OWN "/c-10"), 200, "{}");
    unit_pass(&f, 1);
    assert_non_null(strstr(f.events, "Saw completed job: c-12, condition: Complete"));
    assert_non_null(strstr(f.events, "Active job went missing: gone"));
    assert_non_null(strstr(f.events, "did not create or forgot: manual"));
}

static void finished_jobs_go_after_their_time(void **state)
{
    char jobs[2048];
    (void)state;
    snprintf(jobs, sizeof jobs, "%s,%s,%s", job("c-10", "Complete", ""), job("c-50", "Failed", ""), job("c-11", "", ""));
    unit_open(&f);
    unit_start(&f, ttl_after_finished_start);
    unit_list(&f, JOBS, 100, jobs);
    assert_non_null(strstr(unit_write(&f, "DELETE", OWN "/c-10")->body, "\"resourceVersion\":\"50\""));
    assert_null(unit_write(&f, "DELETE", OWN "/c-50"));
    unit_pass(&f, 31 * 1000);
    assert_non_null(unit_write(&f, "DELETE", OWN "/c-50"));
    assert_null(unit_write(&f, "DELETE", OWN "/c-11"));
}

static void what_nobody_knows_is_named_in_an_event(void **state)
{
    (void)state;
    begin("\"schedule\":\"* * * * *\",\"timeZone\":\"Mars/Olympus\"", "", "");
    assert_true(strstr(f.events, "UnknownTimeZone") && strstr(f.events, "Mars/Olympus"));
    unit_close(&f);
    begin("\"schedule\":\"61 * * * *\"", "", "");
    assert_true(strstr(f.events, "UnparseableSchedule") && strstr(f.events, "61 * * * *"));
    unit_close(&f);
    begin("\"schedule\":\"0 0 30 2 *\"", "", "");
    assert_non_null(strstr(f.events, "InvalidSchedule"));
}

static void a_long_history_does_not_stop_the_schedule(void **state)
{
    (void)state;
    unit_open(&f);
    unit_start(&f, cronjob_start);
    unit_list(&f, CRONS, 100,
              "{\"metadata\":{\"name\":\"c\",\"namespace\":\"ns\",\"uid\":\"cron\",\"creationTimestamp\":\"2023-11-14T22:00:30Z\"},"
              "\"spec\":{\"schedule\":\"*/10 * * * *\",\"startingDeadlineSeconds\":9223372036854775807,\"jobTemplate\":{\"spec\":{}}}}");
    unit_list_large(&f, JOBS,
                    "{\"metadata\":{\"name\":\"j#\",\"namespace\":\"ns\",\"uid\":\"j#\",\"ownerReferences\":[{\"controller\":true,\"uid\":\"cron\"}]},"
                    "\"spec\":{\"args\":[@]},\"status\":{\"conditions\":[{\"type\":\"Failed\",\"status\":\"True\"}]}}", 30, 200000);
    unit_pass(&f, 5);
    made("\"name\":\"c-28333330\"");
}

int main(void)
{
#define T(x) cmocka_unit_test_teardown(x, teardown)
    const struct CMUnitTest tests[] = {
        T(a_long_history_does_not_stop_the_schedule),
        T(what_nobody_knows_is_named_in_an_event), T(a_job_that_is_there_is_not_made_again),
        T(the_last_missed_time_is_made_up_for), T(a_job_that_is_there_is_not_made_again),
        T(jobs_begin_when_their_time_comes),    T(policies_decide_who_gives_way),
        T(what_ended_is_told_and_kept_up_to_the_limit), T(finished_jobs_go_after_their_time),
        T(a_time_is_made_up_for_only_within_the_deadline),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
