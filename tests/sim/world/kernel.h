/*
 * What the files of the simulated kernel share. A system call runs on its thread's stack and
 * returns a value or -errno. A waiting thread can be discarded, so it owns nothing while it waits.
 */
#ifndef TESTS_SIM_WORLD_KERNEL_H
#define TESTS_SIM_WORLD_KERNEL_H

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/statfs.h>
#include <sys/syscall.h>

#include "file_system.h"
#include "lib/base/buf.h"
#include "streams.h"
#include "world.h"

enum { THREADS_MAX = 256, FDS_MAX = 1024, PASSED_MAX = 32, NAME_BYTES = 65, PAGE_BYTES = 4096 };

#define SIGNAL_BIT(signal) (1ull << ((signal) - 1))
#define DISK_BYTES         (64ull << 30)

union argument {
    long n;
    int i;
    size_t size;
    void *p;
    const char *text;
};

struct system_call { /* a table ends with a NULL `run` */
    int number;
    long (*run)(const union argument *a);
};

enum { ETH0 = 2, ETH0_MTU = 1500 };

struct machine {
    int number;
    char host_name[NAME_BYTES];
    bool on, stalled;
    int64_t booted_ns, clock_error_ns, sync_ns, written_back_ns;
    int64_t cut_since_ns[WORLD_MACHINES]; /* to each other machine; NEVER: not cut */
    uint64_t capacity_bytes, used_inodes;
    int64_t added_address_until_ns;
    unsigned failing_sync; /* see world_fail_sync */
    struct sim_fs disk, memory;
};

struct process {
    struct list link;
    struct machine *machine;
    struct process *parent;
    struct space *space; /* NULL: it has ended */
    char name[NAME_BYTES];
    int pid, wait_status, parent_death_signal;
    bool held;            /* see world_hold */
    bool stopped, forked; /* forked: it borrows its parent's space */
    uid_t uid;
    mode_t umask;
    uint64_t pending, ignored; /* signals */
    struct command *command;   /* that waits for it */
    const void *published;     /* see WORLD_PUBLISH */
    struct file *fds[FDS_MAX];
    bool close_on_exec[FDS_MAX];
};

/* A thread of a process, or a task of the scenario. */
struct thread {
    int slot, id;
    struct process *process; /* NULL: a task */
    void *sp, *tls;
    void (*entry)(void *ctx), *ctx;
    void (*then)(struct thread *t); /* see thread_leave */
    int64_t next_ns;                /* see file_events */
    uint64_t blocked;               /* signals */
    int *futex, *clear_id;
    bool stalled;
    long call;       /* the number of the system call in progress */
    int idle_events; /* successive epoll events to which it has not reacted */
};

/* One read or write. */
struct transfer {
    void *p;
    size_t n;
    struct file **files; /* that travel with it; a read needs room for PASSED_MAX, or NULL */
    size_t file_count;
    struct sockaddr_in *address; /* of a datagram's other end, or NULL */
    bool truncated;
};

struct file_ops { /* any may be NULL */
    long (*read)(struct file *f, struct transfer *t);
    long (*write)(struct file *f, struct transfer *t);
    unsigned (*events)(struct file *f); /* POLLIN and so on */
    void (*close)(struct file *f);
    long (*ioctl)(int request, void *argument);
    bool is_socket;
};

/* An open file description: the first member of each kind's struct. */
struct file {
    const struct file_ops *ops;
    int references, flags;
    uint64_t waiters[THREADS_MAX / 64];
};

extern struct kernel {
    struct world_options options;
    struct machine machines[WORLD_MACHINES];
    struct list processes;
    struct streams *streams;
    struct thread *current, *api_thread;
    int last_id;
    bool lossy;
} kernel;

static inline struct process *caller(void)
{
    return kernel.current->process;
}

extern const struct system_call descriptor_calls[], poll_calls[], channel_calls[], socket_calls[],
    file_calls[], path_calls[], process_calls[], thread_calls[], signal_calls[], memory_calls[],
    machine_calls[];

/* world.c */
void *kernel_alloc(size_t size); /* zeroed, for free() */
int64_t kernel_jitter(int64_t max_ns);

/* scheduler.c */
void scheduler_init(void);
struct thread *thread_new(struct process *p);
void thread_prepare(struct thread *t, void *stack_top, void (*entry)(void *ctx), void *ctx);
void thread_free(struct thread *t);
struct thread *thread_at(int slot); /* or NULL */
/* Iterates over the threads of a process. *slot starts at 0. */
struct thread *thread_next(const struct process *p, int *slot);
void thread_wait(int64_t until_ns); /* may return early */
void thread_wake(const struct thread *t, int64_t at_ns);
void threads_wake(const struct process *p); /* NULL: all threads and tasks */
/* Has the scheduler call `then`, which may change or free the current thread and its stack. */
void thread_leave(void (*then)(struct thread *t));
void thread_run(struct thread *t); /* on the scheduler's stack, until it waits */

/* cpu.c */
void cpu_init(void);
_Noreturn void cpu_enter(void *sp, void *pc);
void cpu_clone(struct thread *child, void *stack_top); /* returns from the current call with 0 */
long cpu_system_call(long number, const long arguments[6]);

/* system_calls.c */
void system_calls_init(void);
long system_call(long number, const union argument *a);
_Noreturn void unsupported(const char *what, long value); /* about the current call */

/* memory.c */
#define SPACES_START (1ull << 40)
#define SPACES_END   (9ull << 40)
void program_open(const char *path);
/* Loads the program, and prepares the thread to start it. */
struct space *space_new(const char *const *argv, struct thread *t);
void space_free(struct space *s);
void space_lend(struct space *s, struct thread *child); /* runs it, and undoes all its writes */
bool space_handle_fault(void *address);
/* Fails the run, with the command that prints the current thread's call stack. */
_Noreturn void space_crash(const char *what, const void *pc, const void *sp);

/* processes.c */
struct process *process_new(struct machine *m);
struct process *process_by_id(int pid); /* or NULL */
void process_load(struct thread *t, const char *const *argv);
void process_end(struct process *p, int wait_status); /* does not return if it is the caller */

/* signals.c */
void signal_send(struct process *p, int signal);

/* commands.c */
void command_ended(struct command *c, int status);

/* descriptors.c */
void *file_new(const struct file_ops *ops, size_t size, int flags); /* without a reference */
void file_unref(struct file *f);
int descriptor_add(struct process *p, struct file *f, int flags); /* O_CLOEXEC */
void *descriptor_get(int fd, const struct file_ops *ops); /* ops NULL: any; NULL: no such one */
void descriptor_close(struct process *p, int fd);

/* poll.c */
/* The current thread's next thread_wait ends when these may have changed. */
unsigned file_events(struct file *f);
void file_notify(struct file *f, int64_t at_ns);
void epoll_forget(struct process *p, int fd);
int64_t deadline_after(const struct timespec *timeout); /* NULL: NEVER */

/* sockets.c, netlink.c, packets.c */
void sockets_init(void);
struct file *netlink_new(int protocol, int flags); /* NULL: there is no such protocol */
struct file *packet_socket_new(int flags);

/* datagrams.c */
struct udp_port { /* all zero until it is bound */
    struct list link, queue;
    struct file *file;
    int machine;
    struct sockaddr_in local;
};
struct sockaddr_in machine_sockaddr(int machine, unsigned port);
bool udp_is_enabled(void);
void udp_bind(struct udp_port *p, struct file *f, const struct sockaddr_in *local);
void udp_close(struct udp_port *p);
bool udp_is_readable(const struct udp_port *p);
long udp_receive(struct udp_port *p, struct transfer *t);
long udp_send(const struct udp_port *p, const struct transfer *t);

/* files.c */
struct file *file_of_inode(struct inode *inode, int flags);
struct inode *descriptor_inode(int fd); /* or NULL */
void inode_describe(const struct inode *inode, struct stat *ret_status);
void sim_fs_describe(const struct sim_fs *fs, struct statfs *ret_status);
uint64_t disk_free_bytes(const struct machine *m, const struct sim_fs *fs);
void disk_write_back(struct machine *m); /* what Linux would have written by now */

/* machines.c */
void machine_boot(struct machine *m);
struct inode *proc_file(const char *path); /* of a process; NULL: there is none */

#endif
