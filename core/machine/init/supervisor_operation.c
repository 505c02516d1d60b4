/* Checks requests for privileged operations, and runs each in a child. See lib/ipc/operation.h. */
#include <fcntl.h>
#include <unistd.h>

#include "machine/init/supervisor_int.h"

static void respond(struct supervisor *s, enum role_id to, uint32_t id, int rc, const char *message,
                    const int fds[2])
{
    struct imsg_out m;
    imsg_begin(&m, s->out, sizeof s->out, MSG_OPERATION, id);
    imsg_put_u64(&m, TAG_VALUE, (uint64_t)-rc);
    imsg_put_cstr(&m, TAG_TEXT, message);
    for (int i = 0; fds && i < 2 && fds[i] >= 0; i++)
        imsg_put_fd(&m, fds[i]);
    supervisor_send(s, to, &m);
}

static void release(void *ctx)
{
    struct running_operation *o = ctx;
    if (o->input_fd >= 0)
        close(o->input_fd);
    o->operation = OPERATION_NONE;
}

static void finished(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct running_operation *o = ctx;
    struct supervisor *s = o->owner;
    enum machine_operation operation = o->operation;
    uint64_t files = 0;
    int fds[2] = {-1, -1};
    /* They are the last descriptors: the ones before them are for the supervisor. */
    if (rc == 0 && imsg_get_u64(result, TAG_OPERATION_FILES, &files) && files <= 2 &&
        files <= result->fd_count)
        while (files--)
            fds[files] = result->fds[--result->fd_count];
    struct err err = {0};
    if (rc < 0)
        err_set(&err, -rc, "%s", message);
    rc = supervisor_configuration_end(s, operation, rc, result, &err);
    if (rc == 0 && operation == OPERATION_RAISE_FORMAT)
        supervisor_state_take_format(s, result);
    if (rc == 0 && operation == OPERATION_UNLOCK)
        supervisor_state_unlock(s, result);
    uint64_t restart;
    if (rc == 0 && operation == OPERATION_RESTORE && imsg_get_u64(result, TAG_STEP_FIRST, &restart))
        supervisor_restart(s, 1u << ROLE_CONTROL);
    if (s->roles[o->caller].pid == o->caller_pid)
        respond(s, o->caller, o->request_id, rc, rc ? err.text : "", rc ? NULL : fds);
    for (int i = 0; i < 2 && fds[i] >= 0; i++)
        close(fds[i]);
    o->hung = !result && rc == -E_TIMEOUT;
    o->responded = !o->hung;
    if (rc == 0 && s->o.operation_done)
        s->o.operation_done(s->o.ctx, operation, result);
}

static int admit(struct supervisor *s, enum role_id from, const struct operation *operation,
                 struct running_operation **ret_slot, struct err *err)
{
    struct running_operation *slot = NULL;
    if (!operation || !(operation->callers >> from & 1))
        return err_set(err, E_FORBIDDEN, "%s may not request this operation", role_get(from)->name);
    if (!operation->on_host && !s->start.appliance)
        return err_set(err, E_UNSUPPORTED, "%s is available only on the appliance, not on a host",
                       operation->name);
    if (s->stopping)
        return err_set(err, E_UNAVAILABLE, "%s: the node is shutting down", operation->name);
    if (operation->irreversible && s->configuration.trial.phase != CONFIGURATION_CONFIRMED)
        return err_set(err, E_BUSY, "waiting until the configuration on trial is confirmed");
    for (int i = 0; i < OPERATIONS_RUNNING_MAX; i++) {
        const struct operation *other = operation_get(s->operations[i].operation);
        if (!other)
            slot = &s->operations[i];
        else if (s->operations[i].hung && other == operation)
            return err_set(err, E_BUSY, "%s: an earlier attempt is stuck in the kernel",
                           other->name);
        else if (!s->operations[i].responded && other->exclusive && operation->exclusive)
            return err_set(err, E_BUSY, "%s must wait for %s", operation->name, other->name);
    }
    if (!slot)
        return err_set(err, E_BUSY, "%s: too many operations are running", operation->name);
    const int rc =
        operation == operation_get(OPERATION_UNLOCK) ? supervisor_state_admit_unlock(s, err) : 0;
    if (rc == 0)
        *ret_slot = slot;
    return rc;
}

/* For what has secrets, and so goes to the operation and never to its caller. */
static void give_input(struct running_operation *o, int fd)
{
    if (o->input_fd >= 0)
        close(o->input_fd);
    o->input_fd = fd >= 0 ? fcntl(fd, F_DUPFD_CLOEXEC, 3) : -1;
}

void supervisor_operation_request(struct supervised *caller, struct imsg_in *m)
{
    struct supervisor *s = caller->owner;
    struct running_operation *o = NULL;
    struct err err = {0};
    uint64_t id;
    if (!imsg_get_u64(m, TAG_VALUE, &id) || !m->fd_count)
        id = OPERATION_NONE;
    const struct operation *operation = operation_get(id);
    int rc = admit(s, caller->id, operation, &o, &err);
    if (!o) {
        respond(s, caller->id, m->id, rc, err.text, NULL);
        return;
    }
    int arguments_fd = imsg_take_fd(m);
    *o = (struct running_operation){.owner = s,
                                    .operation = (enum machine_operation)id,
                                    .caller = caller->id,
                                    .caller_pid = caller->pid,
                                    .request_id = m->id,
                                    .input_fd = imsg_take_fd(m)};
    if ((rc = supervisor_configuration_begin(s, o->operation, &o->input_fd, &err)) < 0) {
        close(arguments_fd);
        release(o);
        respond(s, caller->id, m->id, rc, err.text, NULL);
        return;
    }
    if (id == OPERATION_RESCUE_IDENTITY)
        give_input(o, s->sockets[ROLE_SOCKET_CA]);
    if (id == OPERATION_RESTIC)
        give_input(o, s->sockets[s->sockets[ROLE_SOCKET_OUTBOUND] >= 0 ? ROLE_SOCKET_OUTBOUND
                                                                       : ROLE_SOCKET_PROXY_ENV]);
    if (operation->with_sources)
        give_input(o, s->configuration.running_fd);
    struct setup_step step = {
        .id = STEP_OPERATION,
        .arguments = {.name = operation->name,
                      .directory = s->start.data_dir,
                      .appliance = s->start.appliance,
                      .settings = operation->with_settings ? s->start.settings : ""},
        .fd = arguments_fd,
        .secret_fd = o->input_fd > 0 ? o->input_fd : 0,
        .with_key = operation->with_key,
        .limit_ms = operation->limit_s * INT64_C(1000),
        .done = finished,
        .exited = release,
        .ctx = o,
    };
    if ((rc = supervisor_setup(s, &step)) < 0) {
        rc = supervisor_configuration_end(s, o->operation, rc, NULL, &err);
        release(o);
        respond(s, caller->id, m->id, rc, "cannot start a process for the operation", NULL);
    }
}
