/* machine/boot/configuration_trial.h with a model of the supervisor, which checks the invariants
 * after each event. Scripts and seeded walks both consist of the letters of `perform`. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/prng.h"
#include "lib/base/str_buffer.h"
#include "machine/boot/configuration_trial.h"

enum { TRIAL_MS = 60000, NODE = 1U << ROLE_NODE, DNS = 1U << ROLE_DNS, WALK_STEPS = 80 };

struct model {
    const char *script;
    struct configuration_trial t;
    struct configuration_node node;
    int64_t now_ms, deadline_ms, tried_ms;
    enum { NOBODY, LOADER, OPERATION, REVERTER } child;
    char request;                       /* the letter of the running operation */
    unsigned running, previous, stored; /* versions of the configuration */
    uint32_t roles;
    unsigned exits; /* of `node`, in this trial */
    bool kernel_pending, kernel_failed, reverting, load_wanted, replaced, restarted;
    char message[600]; /* the last refusal or log line */
};

#define REQUIRE(m, condition)                                       \
    do {                                                            \
        if (!(condition))                                           \
            fail_msg("script \"%s\": %s", (m)->script, #condition); \
    } while (0)

static bool must_fail(const struct model *m)
{
    return m->kernel_failed || m->node.firewall_failure || m->now_ms >= m->tried_ms + TRIAL_MS ||
           (m->exits >= 5 && m->node.processes[ROLE_NODE].state == CONFIGURATION_PROCESS_EXITED);
}

static void start_child(struct model *m, int child)
{
    REQUIRE(m, !m->child && !m->replaced && !m->restarted && !m->node.stopping);
    m->child = child;
}

static void execute(struct model *m, enum configuration_action action)
{
    if (action == CONFIGURATION_ACTION_LOAD) {
        REQUIRE(m, m->load_wanted && m->running == m->stored);
        m->load_wanted = false;
        start_child(m, LOADER);
    } else if (action == CONFIGURATION_ACTION_COMMIT) {
        REQUIRE(m, m->running == m->stored);
        m->previous = 0;
    } else if (action == CONFIGURATION_ACTION_REVERT) {
        REQUIRE(m, m->previous == m->stored && m->t.roles == m->roles && m->t.reason[0]);
        REQUIRE(m, m->reverting || must_fail(m) || m->node.processes[ROLE_DNS].failures >= 5);
        m->reverting = true;
        start_child(m, REVERTER);
    } else if (action == CONFIGURATION_ACTION_RESTART) {
        REQUIRE(m, !m->restarted && !m->child && !m->node.stopping);
        REQUIRE(m, m->replaced ||
                       (m->reverting && m->node.appliance && (m->roles & CONFIGURATION_KERNEL)));
        m->restarted = true;
    }
}

static struct configuration_output post(struct model *m, enum configuration_event_type type,
                                        struct configuration_event e)
{
    struct configuration_output out;
    e.type = type;
    e.now_ms = m->now_ms;
    e.node = &m->node;
    configuration_trial_step(&m->t, &e, &out);
    m->deadline_ms = out.deadline_ms;
    REQUIRE(m, type != CONFIGURATION_EVENT_UPDATE || out.deadline_ms > m->now_ms);
    if (out.refusal.code || out.log[0])
        STR_MUST_COPY(m->message, sizeof m->message,
                      str_of(out.refusal.code ? out.refusal.text : out.log));
    execute(m, out.action);
    return out;
}

#define POST(m, type, ...) \
    post(m, CONFIGURATION_EVENT_##type, (struct configuration_event){__VA_ARGS__})

static void pass_time(struct model *m, int64_t ms)
{
    const int64_t end_ms = m->now_ms + ms;
    while (m->deadline_ms <= end_ms) {
        m->now_ms = m->deadline_ms > m->now_ms ? m->deadline_ms : m->now_ms;
        POST(m, UPDATE, 0);
    }
    m->now_ms = end_ms;
    if (m->child || m->node.stopping || m->replaced || m->restarted)
        return;
    if (!m->previous)
        REQUIRE(m, m->running == m->stored && !m->load_wanted &&
                       m->deadline_ms == CONFIGURATION_NEVER);
    else if (!m->reverting) /* it neither polls nor overlooks a failure */
        REQUIRE(m, !must_fail(m) && m->deadline_ms == m->tried_ms + TRIAL_MS);
}

static void request(struct model *m, enum machine_operation operation, char letter)
{
    const struct configuration_process *p = &m->node.processes[ROLE_NODE];
    if (m->node.stopping || POST(m, REQUEST, .operation = operation).refusal.code)
        return;
    REQUIRE(m, !m->reverting);
    if (operation == OPERATION_CONFIGURATION_CONFIRM) {
        REQUIRE(m, m->previous && !must_fail(m) && !m->kernel_pending);
        REQUIRE(m, p->state == CONFIGURATION_PROCESS_RUNNING && !p->outdated &&
                       m->now_ms - p->started_ms >= 5000);
    }
    start_child(m, OPERATION);
    m->request = letter;
}

static void finish_kernel(struct model *m, const char *failure)
{
    m->kernel_failed |= m->kernel_pending && failure;
    m->kernel_pending = false;
    POST(m, KERNEL_DONE, .text = str_of(failure));
}

static void apply(struct model *m)
{
    REQUIRE(m, !m->previous);
    if (m->request == 'B') {
        POST(m, APPLIED, .failed = true);
        return;
    }
    m->previous = m->running++;
    m->tried_ms = m->now_ms;
    m->roles = m->t.roles | (m->request == 'D' ? DNS : 0);
    m->exits = 0;
    m->kernel_failed = false;
    m->kernel_pending = m->node.appliance && (m->roles & CONFIGURATION_KERNEL);
    m->node.processes[ROLE_NODE].outdated = true;
    if (m->request == 'J')
        finish_kernel(m, "no process");
    POST(m, APPLIED, .roles = m->roles);
}

static void finish_child(struct model *m, bool failed)
{
    const int child = m->child;
    m->child = NOBODY;
    if (child == LOADER) {
        POST(m, LOADED, 0);
    } else if (child == REVERTER) {
        if (!failed) {
            m->running = m->previous;
            m->previous = 0;
            m->reverting = false;
        }
        POST(m, REVERTED, .failed = failed, .text = STR("no memory"));
    } else if (child == OPERATION) {
        const uint32_t roles = NODE | (strchr("KJ", m->request) ? CONFIGURATION_KERNEL : 0);
        m->replaced = !failed && m->request == 'R';
        if (!failed && m->request == 'C')
            m->stored = m->running;
        const struct configuration_output out =
            POST(m, RESULT, .failed = failed, .roles = m->request == 'U' ? 0 : roles,
                 .trial_s = m->request == 'Z' ? 0 : TRIAL_MS / 1000, .text = STR("a pod fails"));
        if (out.action == CONFIGURATION_ACTION_APPLY)
            apply(m);
    }
}

static void node_changed(struct model *m)
{
    if (m->t.phase == CONFIGURATION_TRIAL)
        POST(m, UPDATE, 0);
}

static void set_process(struct model *m, enum role_id id, bool running)
{
    struct configuration_process *p = &m->node.processes[id];
    m->exits += id == ROLE_NODE && !running;
    *p = (struct configuration_process){.state = running ? CONFIGURATION_PROCESS_RUNNING
                                                         : CONFIGURATION_PROCESS_EXITED,
                                        .started_ms = m->now_ms,
                                        .failures = p->failures + !running,
                                        .state_text = running ? "running" : "restarting",
                                        .status = running ? "" : "exit status 1"};
    node_changed(m);
}

static void perform(struct model *m, char letter)
{
    /* clang-format off */
    switch (letter) {
    case 'K': /* with `kernel:` */
    case 'J': /* the same, which fails during the action */
    case 'B': /* with a port that cannot be bound */
    case 'D': /* which turns out to restart `dns` too */
    case 'Z': /* which needs a reboot */
    case 'T': request(m, OPERATION_CONFIGURATION_TRY, letter); break;
    case 'S': request(m, OPERATION_CONFIGURATION_STATUS, letter); break;
    case 'H': request(m, OPERATION_CONFIGURATION_CHECK, letter); break;
    case 'C': request(m, OPERATION_CONFIGURATION_CONFIRM, letter); break;
    case 'U': /* unchanged */
    case 'R': request(m, OPERATION_CONFIGURATION_REPLACE, letter); break;
    case 'L': m->load_wanted = true; POST(m, LOAD, 0); break;
    case '+': finish_child(m, false); break;
    case '-': finish_child(m, true); break;
    case 'n': set_process(m, ROLE_NODE, true); break;
    case 'x': set_process(m, ROLE_NODE, false); break;
    case 'd': set_process(m, ROLE_DNS, true); break;
    case 'y': set_process(m, ROLE_DNS, false); break;
    case 'k': finish_kernel(m, NULL); break;
    case 'j': finish_kernel(m, "no such module"); break;
    case 'f': m->node.firewall_failure = "no nftables"; node_changed(m); break;
    case 'g': m->node.firewall_failure = NULL; node_changed(m); break;
    case 'a': m->node.lease_problem = "no carrier"; break;
    case 'i': m->node.node_ip_unmatched = true; break;
    case 'h': m->node.appliance = false; break;
    case 'q': m->node.stopping = true; break;
    case '.': pass_time(m, 30000); break;
    case '>': m->now_ms += 30000; break; /* the timer is late */
    default: pass_time(m, (letter - '0') * INT64_C(1000));
    }
    /* clang-format on */
    REQUIRE(m, (m->t.phase != CONFIGURATION_CONFIRMED) == (m->previous != 0));
}

static void run(struct model *m, const char *script)
{
    *m = (struct model){.script = script,
                        .node.appliance = true,
                        .deadline_ms = CONFIGURATION_NEVER,
                        .running = 1,
                        .stored = 1};
    set_process(m, ROLE_NODE, true);
    set_process(m, ROLE_DNS, true);
    m->now_ms = 1000;
    while (*script)
        perform(m, *script++);
}

#define ENDS(phase, state) CONFIGURATION_##phase, CONFIGURATION_##state

static const struct {
    const char *script;
    enum configuration_phase phase;
    enum configuration_state state;
    const char *message; /* a part of it */
} rows[] = {
    {"T+n5C+", ENDS(CONFIRMED, IDLE), "on trial for up to 60 s"},
    {"T-", ENDS(CONFIRMED, IDLE), ""},
    {"B+", ENDS(CONFIRMED, IDLE), ""},
    {"Z+C", ENDS(CONFIRMED, IDLE), "no configuration is on trial"},
    {"T+T", ENDS(TRIAL, IDLE), "being changed"},
    {"T+S", ENDS(TRIAL, OPERATING), ""},
    /* Processes */
    {"T+5C", ENDS(TRIAL, IDLE), "the process node is stopping"},
    {"T+n4H", ENDS(TRIAL, IDLE), "the process node has only just started"},
    {"T+n5yC", ENDS(TRIAL, IDLE), "the process dns is restarting: exit status 1"},
    {"yT+n5yyyyyC+", ENDS(CONFIRMED, IDLE), "on trial"},
    {"yD+n5C", ENDS(TRIAL, IDLE), "the process dns is restarting"},
    {"xnT+xxxx", ENDS(TRIAL, IDLE), ""},
    {"T+xxxxx", ENDS(REVERTING, READING_PREVIOUS), "node keeps exiting: exit status 1"},
    /* Time */
    {"T+n.9992", ENDS(TRIAL, IDLE), ""},
    {"T+n..+", ENDS(CONFIRMED, IDLE), "not confirmed within 60 s: the node was cut off"},
    {"T+n5H+..+", ENDS(CONFIRMED, IDLE), "60 s: a pod fails"},
    {"T+n5H+..+T+n..+", ENDS(CONFIRMED, IDLE), "60 s: the node was cut off"},
    {"T+n5H+x..+", ENDS(CONFIRMED, IDLE), "60 s: the process node is restarting"},
    {"T+xa..+", ENDS(CONFIRMED, IDLE), "60 s: the node had no address: no carrier"},
    {"hT+xi..+", ENDS(CONFIRMED, IDLE), "60 s: no address of the host matches"},
    {"T+n>>C", ENDS(REVERTING, READING_PREVIOUS), "being changed"},
    {"T+n5C..f+", ENDS(CONFIRMED, IDLE), "on trial"},
    {"T+n5C..-", ENDS(REVERTING, READING_PREVIOUS), "not confirmed"},
    /* The kernel and the firewall */
    {"K+n5C", ENDS(TRIAL, IDLE), "the kernel's settings are being applied"},
    {"K+n5kjC+", ENDS(CONFIRMED, IDLE), "on trial"},
    {"hK+n5C+", ENDS(CONFIRMED, IDLE), "on trial"},
    {"K+j", ENDS(REVERTING, READING_PREVIOUS), "no such module"},
    {"J+0", ENDS(REVERTING, READING_PREVIOUS), "no process"},
    {"T+f", ENDS(REVERTING, READING_PREVIOUS), "no nftables"},
    /* A revert that fails */
    {"T+f-0", ENDS(REVERTING, PAUSED), "trying again: no memory"},
    {"T+f.-.-1+", ENDS(CONFIRMED, IDLE), ""},
    {"K+j999-1+", ENDS(CONFIRMED, IDLE), ""},
    {"K+j.-1", ENDS(REVERTING, RESTARTING), "prevent their own revert"},
    /* Replacing, loading and stopping */
    {"U+9", ENDS(CONFIRMED, IDLE), ""},
    {"R+1T", ENDS(CONFIRMED, REPLACED), "being changed"},
    {"T+R+f2", ENDS(TRIAL, RESTARTING), "was replaced"},
    {"LR", ENDS(CONFIRMED, LOADING), "being changed"},
    {"RL-", ENDS(CONFIRMED, LOADING), ""},
    {"RL++R", ENDS(CONFIRMED, REPLACED), "being changed"},
    {"R+q9", ENDS(CONFIRMED, REPLACED), ""},
    {"T+q..", ENDS(TRIAL, IDLE), ""},
};

static void scripts_end_as_the_table_says(void **state)
{
    struct model m;
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        run(&m, rows[i].script);
        if (m.t.phase != rows[i].phase || m.t.state != rows[i].state ||
            !strstr(m.message, rows[i].message))
            fail_msg("script \"%s\": phase %d, state %d, \"%s\"", m.script, m.t.phase, m.t.state,
                     m.message);
    }
}

/* Once children succeed, the node runs its stored configuration and accepts the next change. */
static void require_recovery(struct model *m)
{
    for (const char *letter = "+..+1+1+"; *letter; letter++)
        perform(m, *letter);
    if (m->restarted || m->node.stopping)
        return;
    REQUIRE(m, !m->replaced && m->running == m->stored);
    for (const char *letter = "gdK+kn5C+"; *letter; letter++)
        perform(m, *letter);
    REQUIRE(m, !m->previous && m->request == 'C' && m->now_ms == m->tried_ms + 5000);
}

static void seeded_walks_keep_the_invariants(void **state)
{
    static const char letters[] = "TTKKJBDZSHCCCCURL++++++++---nnnxxxxdykkjfgg0155.>";
    unsigned final_states = 0, confirming_walks = 0;
    struct prng prng;
    struct model m;
    (void)state;
    prng_init(&prng, 1);
    for (int walk = 0; walk < 10000; walk++) {
        char script[WALK_STEPS + 1] = {walk % 2 ? 'h' : '0'};
        for (int i = 1; i < WALK_STEPS; i++)
            script[i] = letters[prng_below(&prng, sizeof letters - 1)];
        if (walk % 9 == 0)
            script[prng_below(&prng, WALK_STEPS)] = 'q';
        run(&m, script);
        final_states |= 1U << m.t.state;
        confirming_walks += m.stored > 1;
        require_recovery(&m);
    }
    assert_int_equal(final_states | 1U << CONFIGURATION_APPLYING,
                     (1U << CONFIGURATION_STATE__COUNT) - 1);
    assert_true(confirming_walks > 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(scripts_end_as_the_table_says),
        cmocka_unit_test(seeded_walks_keep_the_invariants),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
