/* See supervisor_state.h. */
#include <fcntl.h>
#include <unistd.h>

#include "controlplane/keys/disk_key.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/release/format_gate.h"
#include "lib/release/version.h"
#include "machine/init/supervisor_int.h"

#define DEFAULT_TPM "/dev/tpmrm0"

enum { RETRY_MS = 5000, PATH_BYTES = START_PATH + 32 };
enum { PROMPT_UNLOCK_ATTEMPTS = 5, UNLOCK_PAUSE_MS = 60 * 1000 };

static bool has(const struct supervisor *s, const char *name)
{
    char path[PATH_BYTES];
    STR_MUST_FORMAT(path, sizeof path, "%s/%s", s->start.data_dir, name);
    return file_exists(FILE_HERE, path);
}

/* ---- the format ---- */

/* The file of a new directory is not synced: what relies on it is, and comes later. */
static uint32_t find_format(const struct supervisor *s, bool on_trial)
{
    char path[PATH_BYTES];
    int fd;
    for (uint32_t format = RELEASE_FORMAT_WRITES; format > 1; format--) {
        STR_MUST_FORMAT(path, sizeof path, STORED_FORMAT_FILE, s->start.data_dir, format);
        if (file_exists(FILE_HERE, path))
            return format;
    }
    if (on_trial || has(s, "keys/ca.crt") || has(s, "store/hard") || has(s, "pods"))
        return 1;
    for (uint32_t format = STORED_FORMAT_FILE_OLDEST; format <= RELEASE_FORMAT_WRITES; format++) {
        STR_MUST_FORMAT(path, sizeof path, STORED_FORMAT_FILE, s->start.data_dir, format);
        if (file_open_append(FILE_HERE, path, 0644, &fd, NULL) < 0)
            return 1;
        close(fd);
    }
    return RELEASE_FORMAT_WRITES;
}

static int offer_key(struct supervisor *s)
{
    if (s->state.key_fd < 0 || !format_allows(s->start.stored_format, GATE_SECRET_FILES))
        return 0;
    int fd = fcntl(s->state.key_fd, F_DUPFD_CLOEXEC, 3);
    if (fd < 0)
        return -E_LIMIT;
    supervisor_give_socket(s, ROLE_SOCKET_DISK_KEY, fd);
    return 0;
}

void supervisor_state_take_format(struct supervisor *s, const struct imsg_in *result)
{
    uint64_t format;
    if (!imsg_get_u64(result, TAG_STORED_FORMAT_RESULT, &format) ||
        format <= s->start.stored_format || format > RELEASE_FORMAT_WRITES)
        return;
    log_info("this node now writes stored format %u", (unsigned)format);
    /* A role that has derived its own key would not close this one again. */
    const bool lacks_key =
        s->state.key_fd >= 0 && !format_allows(s->start.stored_format, GATE_SECRET_FILES);
    s->start.stored_format = format;
    if (offer_key(s) < 0)
        log_err("cannot pass on the disk key: restart the node");
    for (enum role_id id = 1; id < ROLE__COUNT; id++) {
        struct imsg_out m;
        imsg_begin(&m, s->out, sizeof s->out, MSG_FORMAT, 0);
        imsg_put_u64(&m, TAG_VALUE, format);
        if (lacks_key && (role_get(id)->sockets >> ROLE_SOCKET_DISK_KEY & 1))
            imsg_put_fd(&m, s->state.key_fd);
        supervisor_send(s, id, &m);
    }
}

static void raised(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct supervisor *s = ctx;
    s->state.raising = false;
    if (rc < 0)
        log_warn("cannot raise this node's stored format: %s", message);
    else
        supervisor_state_take_format(s, result);
}

void supervisor_state_raise(struct supervisor *s, const struct imsg_in *m)
{
    struct setup_step step = {.id = STEP_RAISE_FORMAT, .done = raised, .ctx = s};
    uint64_t format;
    if (s->state.raising || s->start.appliance || !imsg_get_u64(m, TAG_VALUE, &format) ||
        format < RELEASE_FORMAT_WRITES || s->start.stored_format >= RELEASE_FORMAT_WRITES)
        return;
    s->state.raising = file_open_dir(FILE_HERE, s->start.data_dir, &step.fd, NULL) == 0 &&
                       supervisor_setup(s, &step) == 0;
}

/* ---- loading ---- */

static void set_problem(struct supervisor *s, const char *problem)
{
    if (cstr_eq(problem, s->state.problem))
        return;
    str_shorten(s->state.problem, sizeof s->state.problem, str_of(problem));
    if (problem[0])
        log_err("%s", problem);
    if (s->o.waiting)
        s->o.waiting(s->o.ctx, problem);
}

void supervisor_state_wait(struct supervisor *s, const char *problem)
{
    set_problem(s, problem);
    loop_timer_set(s->o.loop, &s->state.retry, RETRY_MS);
}

static void configuration_loaded(void *ctx, const char *problem)
{
    struct supervisor *s = ctx;
    set_problem(s, "");
    s->state.loaded(s->o.ctx, problem);
}

static void load_configuration(struct supervisor *s)
{
    if (!supervisor_configuration_load(s, configuration_loaded))
        configuration_loaded(s, NULL);
}

static void take_key(struct supervisor *s, struct imsg_in *result)
{
    if (s->state.key_fd >= 0)
        close(s->state.key_fd);
    s->state.key_fd = imsg_take_fd(result);
}

/* The rescue port is started at once, so that the console or the log shows its pin. */
static void lock(struct supervisor *s, const char *problem)
{
    supervisor_state_wait(s, problem);
    if (!s->state.locked && s->sockets[ROLE_SOCKET_RESCUE] >= 0) {
        supervisor_start(s, s->met);
        supervisor_activate(s, ROLE_RESCUE);
    }
    s->state.locked = true;
}

static void key_opened(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct supervisor *s = ctx;
    if (s->stopping)
        return;
    if (rc < 0) {
        lock(s, message);
        return;
    }
    s->state.locked = false;
    take_key(s, result);
    supervisor_state_take_format(s, result);
    if ((rc = offer_key(s)) < 0)
        supervisor_state_wait(s, err_text(rc));
    else
        load_configuration(s);
}

/* False: this node has nothing to do with a TPM. */
static bool open_key(struct supervisor *s)
{
    const char *tpm = s->o.tpm ? s->o.tpm : DEFAULT_TPM;
    struct setup_step step = {.id = STEP_DISK_KEY,
                              .arguments = {.directory = s->start.data_dir,
                                            .path = tpm,
                                            .has_imports = s->configuration.has_imports},
                              .done = key_opened,
                              .ctx = s};
    if (!s->o.tpm && !file_exists(FILE_HERE, tpm) && !has(s, DISK_KEY_DIR))
        return false;
    int rc = supervisor_configuration_sources(s, &step.fd, NULL);
    if (rc < 0 || (rc = supervisor_setup(s, &step)) < 0)
        supervisor_state_wait(s, err_text(rc));
    return true;
}

static void load_again(void *ctx)
{
    struct supervisor *s = ctx;
    const bool is_open = s->state.key_fd >= 0 && !s->state.locked;
    if (!s->stopping && (is_open || !open_key(s)))
        load_configuration(s);
}

int supervisor_state_admit_unlock(struct supervisor *s, struct err *err)
{
    const int64_t now_ms = loop_now_ms(s->o.loop);
    if (!s->state.locked)
        return err_set(err, E_CONFLICT, "this node is not locked");
    if (now_ms < s->state.next_unlock_ms)
        return err_set(err, E_TOO_MANY, "too many attempts; try again in %lld s",
                       (long long)(s->state.next_unlock_ms - now_ms + 999) / 1000);
    if (++s->state.unlock_attempts >= PROMPT_UNLOCK_ATTEMPTS)
        s->state.next_unlock_ms = now_ms + UNLOCK_PAUSE_MS;
    return 0;
}

/* A step that is running has no key yet. If it fails, the next one gets this. */
void supervisor_state_unlock(struct supervisor *s, struct imsg_in *result)
{
    if (!s->state.locked)
        return;
    take_key(s, result);
    if (loop_timer_armed(&s->state.retry))
        loop_timer_set(s->o.loop, &s->state.retry, 0);
}

bool supervisor_state_load(struct supervisor *s, bool on_trial, configuration_loaded_fn *loaded)
{
    s->state.loaded = loaded;
    s->start.stored_format = find_format(s, on_trial);
    return open_key(s) || supervisor_configuration_load(s, configuration_loaded);
}

void supervisor_state_init(struct supervisor *s)
{
    s->state.key_fd = -1;
    loop_timer_init(&s->state.retry, load_again, s);
}

void supervisor_state_done(struct supervisor *s)
{
    loop_timer_cancel(s->o.loop, &s->state.retry);
    if (s->state.key_fd >= 0)
        close(s->state.key_fd);
    s->state.key_fd = -1;
}
