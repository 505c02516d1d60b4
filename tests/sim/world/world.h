/*
 * Simulated Linux machines that run unmodified static programs, all in one process and thread.
 * docs/internals/simulator.md has the design.
 *
 * Scenario code runs in tasks, of which main() is the first. Time passes and processes run only
 * while every task waits in a function that is marked "blocks". fork() takes a snapshot of it all.
 * Results are in sim.arena. Nothing here returns an error that a scenario cannot expect: it calls
 * sim_fail.
 */
#ifndef TESTS_SIM_WORLD_WORLD_H
#define TESTS_SIM_WORLD_WORLD_H

#include "lib/base/buf.h"
#include "lib/port/net.h"
#include "simulation.h"

/* A machine is a number. Machine i has the address 10.0.0.(i+1) on eth0 and the host name
 * node(i+1). It starts with its power on, no process, and empty /tmp, /var/lib and /etc. The
 * requests of api.h come from WORKSTATION. */
enum { WORLD_MACHINES = 7, WORKSTATION = WORLD_MACHINES - 1, WORLD_INODES = 1 << 22 };

#define ARGV(...) ((const char *const[]){__VA_ARGS__, NULL})

/* The callbacks are optional, and must neither block nor end a process. */
struct world_options {
    const char *program; /* the real path of the static PIE that all processes execute */
    size_t window_bytes; /* of each TCP connection; 0: drawn for each */
    long (*call)(int machine, int operation, void *argument); /* serves world_call of guest.h */
    void (*log)(int machine, const char *line); /* output of world_start's processes */
    /* Not called at a power cut. A process that crashes fails the run instead. */
    void (*exited)(int machine, const char *name, int status);
};

void world_init(const struct world_options *o);               /* after sim_seed */
const char *world_beside(const char *self, const char *name); /* a path beside argv[0] */

/* ---- tasks ---- */

struct task;
struct task *task_start(void (*fn)(void *ctx), void *ctx);
bool task_finished(const struct task *t);
void task_join(struct task *t); /* blocks; frees it */
void task_sleep(int64_t ns);    /* blocks */
/* Blocks until `why_not` returns NULL; fails with its last result after `seconds`. */
void task_await(int seconds, const char *(*why_not)(void *ctx), void *ctx);

/* ---- processes ---- */

/* A status is the exit code, or 128 plus the signal. Process IDs are unique in the world. */
enum { STATUS_KILLED = 128 + 9 };

/* Starts the program as root, and returns its ID. Nothing restarts it. */
int world_start(int machine, const char *const *argv);
bool world_running(int pid);
/* The oldest process whose argv[0] is `name`, such as "keelson: control"; NULL: any. 0: none. */
int world_find(int machine, const char *name);
void world_signal(int pid, int signal); /* also SIGKILL, SIGSTOP and SIGCONT; ignores a dead one */
/* Stops it until SIGCONT as a debugger does, so that its supervisor does not kill it. */
void world_hold(int pid);

struct world_process {
    int pid, descriptors;
    const char *name;      /* valid while it runs */
    const void *published; /* in its memory; see WORLD_PUBLISH of guest.h */
};
/* Moves on to the machine's next process, or from all zero to the first. False at the end. */
bool world_next_process(int machine, struct world_process *at);

struct command_result {
    int status; /* STATUS_KILLED also after the time limit, or without power */
    const char *out, *err;
};
/* Blocks. input: its standard input, or NULL. */
struct command_result world_run(int machine, const char *const *argv, const char *input,
                                int seconds);

/* ---- files: by absolute path, durable at once, also without power or space ---- */

struct str world_read(int machine, const char *path); /* terminated; {NULL, 0}: there is none */
void world_write(int machine, const char *path, struct str content); /* creates its directories */
void world_remove(int machine, const char *path);                    /* with all below it */
const char *const *world_list(int machine, const char *path);        /* sorted names, then NULL */
/* All that is below a directory, as one string; and the same in a new directory. */
void world_pack(int machine, const char *path, struct buf *out);
void world_unpack(int machine, const char *path, struct str packed);

/* ---- the LAN ---- */

struct net_addr world_address(int machine, uint16_t port);
/* While it is off, the machine gets 10.0.0.octet. Open clients of api.h keep the old address. */
void world_move(int machine, uint8_t octet);

/* From now on UDP is delivered, and eth0 has multicast. It may precede world_init. `observer`
 * may be NULL. It sees each multicast datagram, and must not block. */
typedef void world_multicast_fn(struct net_addr from, struct str bytes);
void world_enable_udp(world_multicast_fn *observer);
void world_send_datagram(struct net_addr from, struct net_addr to, struct str bytes);

/* Whether eth0 has an address that a process has added, such as a virtual IP. It gets no traffic.
 */
bool world_has_added_address(int machine);

/* ---- faults ---- */

/* Off: processes vanish, peers are not told, and what was not synced is kept, lost or torn. */
void world_power(int machine, bool on);
bool world_powered(int machine);
void world_stall(int machine, bool stalled);  /* none of its processes runs */
void world_stall_loop(int pid, bool stalled); /* only the main thread; ignores a dead one */
void world_lossy(bool lossy); /* TCP retransmits often, and half of all datagrams are lost */
void world_packet_loss(unsigned percent);     /* of TCP, between any two machines */
void world_latency(int64_t one_way_ns);       /* added to TCP between any two machines */
void world_cut(int from, int to, bool cut);   /* one direction */
void world_disk_full(int machine, bool full); /* another program takes all that is free now */
bool world_is_disk_full(int machine);
bool world_reaches(int from,
                   int to); /* both are on and not stalled, and that direction is not cut */
void world_use_inodes(int machine, uint64_t count);    /* in all; files use none */
void world_disk_delay(int machine, int64_t sync_ns);   /* added to each sync */
void world_fail_sync(int machine, unsigned nth);       /* of a file, from now, with EIO; 0: none */
void world_clock_error(int machine, int64_t error_ns); /* of its date; survives a power cut */
int64_t world_realtime_ns(int machine);
/* All clocks jump, as if the machines had been suspended: each timer that is due fires once. */
void world_skip(int64_t ns);

#endif
