/* The simulated processes and their descriptors. See sim.h. */
#ifndef TESTS_SIM_BOOT_PROCESS_H
#define TESTS_SIM_BOOT_PROCESS_H

#include "lib/ipc/start_msg.h"
#include "lib/port/poll.h"
#include "tests/sim/boot/sim.h"

enum { FDS_MAX = 96, ARGS_MAX = 10 };

struct open_file {
    enum { FILE_INERT, FILE_INODE, FILE_TERMINAL, FILE_SIGNALS } kind;
    const char *name;
    struct inode *inode;
    size_t position;
    int references;         /* descriptors, and messages that carry it */
    struct open_file *peer; /* of a socket */
    struct message *messages;
};

struct process {
    struct process *next;
    pid_t pid;
    enum role_id role;
    const char *name; /* of the role, step or operation */
    char *argv[ARGS_MAX];
    int argc, status;
    enum { ALIVE, HUNG, EXITED } state;
    int64_t wake_ms;
    struct open_file *fds[FDS_MAX];
    struct polled {
        int fd;
        unsigned events;
        void *tag;
    } polled[FDS_MAX];
    int polled_count;
    char *stack;
    void *sp;
};

extern struct process *current;

/* processes.c */
_Noreturn void processes_run_init(void);
_Noreturn void process_exit(int status);
_Noreturn void process_hang(void);
void processes_observe_init(void); /* sets machine.shutdown_ms and configuration_trial_ms */
void processes_signal_init(int number);
int processes_take_signal(void); /* 0: none */

/* libc.c */
int fd_add(struct open_file *file);
int fd_new(struct open_file file);
struct open_file *fd_get(int fd);

/* roles.c */
int role_run(void); /* the main function of a supervised process */

#endif
