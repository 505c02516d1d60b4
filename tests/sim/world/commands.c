/* The processes that a scenario starts, and their output. See world.h. */
#include "kernel.h"

enum { OUTPUT_BYTES = 1 << 28 };

struct command {
    struct thread *waiter;
    int status; /* -1: it runs */
};

struct output {
    struct file file;
    struct buf text;
    bool is_log;
};

static long output_write(struct file *f, struct transfer *t)
{
    struct output *o = (struct output *)f;
    const int machine = caller()->machine->number;
    buf_append(&o->text, t->p, t->n);
    for (char *end; o->is_log && (end = memchr(buf_str(&o->text).p, '\n', buf_len(&o->text)));) {
        const char *line = buf_str(&o->text).p;
        *end = 0;
        sim_trace("node%d| %s", machine + 1, line);
        if (kernel.options.log)
            kernel.options.log(machine, line);
        buf_consume(&o->text, (size_t)(end + 1 - line));
    }
    return (long)t->n;
}

static void output_close(struct file *f)
{
    buf_done(&((struct output *)f)->text);
}

static struct output *output_new(bool is_log)
{
    static const struct file_ops ops = {.write = output_write, .close = output_close};
    struct output *o = file_new(&ops, sizeof *o, O_WRONLY);
    buf_init(&o->text, OUTPUT_BYTES);
    o->is_log = is_log;
    o->file.references = !is_log; /* for output_take */
    return o;
}

static const char *output_take(struct output *o)
{
    const char *text = sim_text("%s", buf_cstr(&o->text));
    file_unref(&o->file);
    return text;
}

static struct process *start(int machine, const char *const *argv, const char *input,
                             struct output *out, struct output *err)
{
    struct process *p = process_new(&kernel.machines[machine]);
    struct inode *in = inode_new(&p->machine->memory, S_IFREG | 0600);
    inode_write(in, 0, input, input ? strlen(input) : 0);
    descriptor_add(p, file_of_inode(in, O_RDONLY), 0);
    descriptor_add(p, &out->file, 0);
    descriptor_add(p, &err->file, 0);
    process_load(thread_new(p), argv);
    return p;
}

int world_start(int machine, const char *const *argv)
{
    struct output *log = output_new(true);
    if (!world_powered(machine))
        sim_fail("machine %d cannot start %s without power", machine, argv[0]);
    return start(machine, argv, NULL, log, log)->pid;
}

void command_ended(struct command *c, int status)
{
    c->status = status;
    thread_wake(c->waiter, sim.now_ns);
}

struct command_result world_run(int machine, const char *const *argv, const char *input,
                                int seconds)
{
    if (!world_powered(machine))
        return (struct command_result){STATUS_KILLED, "", "the machine is off"};
    const int64_t until_ns = sim.now_ns + seconds * SECOND;
    struct command c = {kernel.current, -1};
    struct output *out = output_new(false), *err = output_new(false);
    struct process *p = start(machine, argv, input, out, err);
    p->command = &c;
    while (c.status < 0 && sim.now_ns < until_ns)
        thread_wait(until_ns);
    if (c.status < 0)
        process_end(p, SIGKILL);
    return (struct command_result){c.status, output_take(out), output_take(err)};
}

bool world_running(int pid)
{
    const struct process *p = process_by_id(pid);
    return p && p->space;
}

int world_find(int machine, const char *name)
{
    const struct process *p;
    LIST_EACH (p, &kernel.processes, link)
        if (p->space && p->machine->number == machine && (!name || cstr_eq(p->name, name)))
            return p->pid;
    return 0;
}

bool world_next_process(int machine, struct world_process *at)
{
    const struct process *p;
    LIST_EACH (p, &kernel.processes, link) {
        if (!p->space || p->machine->number != machine || p->pid <= at->pid)
            continue;
        *at = (struct world_process){.pid = p->pid, .name = p->name, .published = p->published};
        for (int fd = 0; fd < FDS_MAX; fd++)
            at->descriptors += p->fds[fd] != NULL;
        return true;
    }
    return false;
}

void world_signal(int pid, int signal)
{
    if (world_running(pid))
        signal_send(process_by_id(pid), signal);
}

void world_hold(int pid)
{
    process_by_id(pid)->held = true;
    world_signal(pid, SIGSTOP);
}
