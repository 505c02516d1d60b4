/*
 * For tests/boot/replica_driver_long.py: the calls of lib/port/replica.h without a node, for two
 * copies in one kernel, and the same calls on the model of tests/sim/drbd.
 *
 *   replica_step a|b ACTION[,ACTION...] [KEY=VALUE...]   prints a line for each action
 *   replica_step status                                  prints both devices
 *   replica_step remove                                  removes them, as a shutdown does
 *   replica_step empty PATH                              as keelson files remove --contents
 *   replica_step model                                   reads such commands, and faults
 *
 * The copy a is in /a, and goes through the engine, which gets all actions at once. The copy b is
 * in /b, with another minor and resource.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "../sim/drbd/drbd_model.h"
#include "drivers/loop/epoll.h"
#include "drivers/repair/files.h"
#include "drivers/replica/replica.h"
#include "drivers/runtime/engine_int.h"
#include "kube/volume/replicated.h"
#include "lib/base/field.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum { MIB = 1 << 20, WORDS_MAX = 16 };

static const char *const action_names[REPLICA_ACTIONS] = {
    "status", "inspect", "promote", "join",    "connect", "disconnect",
    "mount",  "unmount", "demote",  "abandon", "down"};
static char text[REPLICA_OUTPUT_MAX_BYTES];

static const char *value_of(char **words, const char *key, const char *otherwise)
{
    for (; *words; words++)
        if (strncmp(*words, key, strlen(key)) == 0 && (*words)[strlen(key)] == '=')
            return *words + strlen(key) + 1;
    return otherwise;
}

static uint32_t number_of(char **words, const char *key)
{
    return (uint32_t)strtoul(value_of(words, key, "0"), NULL, 10);
}

static enum replica_action action_of(const char *name)
{
    int action = 0;
    while (action < REPLICA_ACTIONS && strcmp(name, action_names[action]) != 0)
        action++;
    return (enum replica_action)action;
}

static void print_status(struct drbd_status s)
{
    static const char *const links[] = {"Unconfigured", "StandAlone", "Connecting",
                                        "Connected",    "SyncSource", "SyncTarget"};
    static const char *const disks[] = {"Diskless", "Inconsistent", "Outdated",
                                        "Unknown",  "Consistent",   "UpToDate"};
    printf("%s %s/%s %s/%s %s %s\n", links[s.link], s.primary ? "Primary" : "Secondary",
           s.peer_primary ? "Primary" : "Secondary", disks[s.disk], disks[s.peer_disk],
           s.suspended ? "suspended" : "running", s.out_of_sync_bytes ? "dirty" : "clean");
}

/* ---- the driver ---- */

static struct replica_call call_of(int side, char **words)
{
    static char secret[REPLICA_SECRET_DIGITS + 1], key[REPLICA_KEY_BYTES];
    const uint32_t key_number = number_of(words, "key");
    struct replica_call call = {
        .name = value_of(words, "name", "pvc-00000000-0000-4000-8000-000000000001"),
        .directory = value_of(words, "directory", side ? "/b/volumes" : "/a/volumes"),
        .port = (uint16_t)(REPLICA_FIRST_PORT + number_of(words, "port")),
        .device_bytes = number_of(words, "holds")
                            ? replicated_device_bytes((int64_t)number_of(words, "holds") * MIB)
                            : (int64_t)number_of(words, "mib") * MIB,
        .state = str_of(value_of(words, "state", "0")),
        .create = (enum replica_create)number_of(words, "create"),
        .verify = number_of(words, "verify"),
        .force = number_of(words, "force"),
        .format = number_of(words, "format"),
        .undelete = number_of(words, "undelete"),
        .secret = secret,
        .key = str_make(key, key_number ? sizeof key : 0)};
    STR_MUST_FORMAT(secret, sizeof secret, "%0*x", REPLICA_SECRET_DIGITS,
                    number_of(words, "secret"));
    memset(key, (int)key_number, sizeof key);
    const char *const addresses[] = {value_of(words, "a", "127.0.0.1"),
                                     value_of(words, "b", "127.0.0.2")};
    if (net_addr_parse(str_of(addresses[side]), false, &call.address) < 0 ||
        net_addr_parse(str_of(addresses[!side]), false, &call.peer_address) < 0)
        exit(2);
    call.address.port = call.peer_address.port = call.port;
    return call;
}

static void print_result(enum replica_action action, int rc, const char *message, struct str out)
{
    struct str state = STR("none");
    printf("%s: %s", action_names[action], err_text(rc));
    if (rc < 0) {
        printf(": %s", message);
    } else if (action == REPLICA_INSPECT) {
        field_get(out, REPLICA_FIELD_STATE, &state);
        printf(": state=" STR_FMT " mounted=%d generation=%llu", STR_ARG(state),
               (int)field_get_u64(out, REPLICA_FIELD_MOUNTED, 0),
               (unsigned long long)field_get_u64(out, REPLICA_FIELD_GENERATION, 0));
    } else if (action == REPLICA_STATUS) {
        printf(": %zu bytes", out.n);
    }
    printf("\n");
    fflush(stdout);
}

static void engine_responded(void *ctx, const struct runtime_result *r,
                             const struct runtime_streams *streams)
{
    size_t n = 0;
    if (r->rc == 0 && streams->out >= 0 &&
        file_read_fd(streams->out, text, sizeof text, &n, NULL) < 0)
        exit(2);
    print_result((enum replica_action)(intptr_t)ctx, r->rc, r->message, str_make(text, n));
}

static int call_engine(char *actions, struct replica_call call)
{
    struct engine e = {.o.data_dir = "/a", .volumes_dir = open("/a/volumes", O_RDONLY | O_CLOEXEC)};
    struct poll poll;
    if (poll_epoll_open(&poll) < 0 || loop_new(poll, &e.loop) < 0)
        return 2;
    workers_init(&e.workers, e.loop);
    list_init(&e.replica_calls);
    while (actions) {
        call.action = action_of(strsep(&actions, ","));
        replicas_call(&e, &call, engine_responded, (void *)(intptr_t)call.action);
    }
    while (!list_empty(&e.replica_calls))
        if (loop_turn(e.loop, 1000) < 0)
            return 2;
    return 0;
}

static int call_driver(char *actions, struct replica_call call)
{
    char resource[64];
    STR_MUST_FORMAT(resource, sizeof resource, "b-%s", call.name);
    while (actions) {
        CLEANUP_BUF struct buf out;
        struct err err = {0};
        const struct replica_job job = {
            .call = &call,
            .resource = resource,
            .minor = call.port + 1U,
            .data_dir = "/b",
            .own = {open("/b/volumes", O_RDONLY | O_CLOEXEC), "/b/volumes"},
            .progress = &(uint64_t){0},
            .err = &err};
        buf_init(&out, REPLICA_OUTPUT_MAX_BYTES);
        call.action = action_of(strsep(&actions, ","));
        int rc = replica_call_check(&call, &err);
        if (rc == 0)
            rc = replica_job_perform(&job, &out);
        print_result(call.action, rc, err.text, buf_str(&out));
    }
    return 0;
}

static int print_devices(void)
{
    size_t n = 0;
    (void)!file_read(FILE_HERE, "/proc/drbd", text, sizeof text, &n, NULL);
    for (uint32_t side = 0; side < 2; side++) {
        struct drbd_status s;
        if (drbd_status_find(str_make(text, n), REPLICA_FIRST_PORT + side, &s, NULL) < 0)
            return 2;
        print_status(s);
    }
    return 0;
}

static int empty(const char *path)
{
    struct location l;
    struct err err = {0};
    const bool ok = location_open(&l, "/a", false, path, &err) == 0 &&
                    files_remove(&l, FILES_REMOVE_CONTENTS, &err) == 0;
    return puts(ok ? "ok" : err.text) < 0;
}

/* ---- the model ---- */

static int change_model(struct drbd_model_node *node, struct drbd_model_node *peer, char **words)
{
    const struct drbd_model_call call = {.action = action_of(words[0]),
                                         .create = (enum replica_create)number_of(words, "create"),
                                         .verify = number_of(words, "verify"),
                                         .force = number_of(words, "force"),
                                         .state = number_of(words, "state"),
                                         .secret = number_of(words, "secret"),
                                         .size_mib = number_of(words, "mib")};
    if (call.action < REPLICA_ACTIONS)
        return drbd_model_act(node, peer, &call);
    if (cstr_eq(words[0], "write"))
        return drbd_model_write(node, peer, number_of(words, "block"), number_of(words, "value")) ==
                       DRBD_WRITE_DONE
                   ? 0
                   : -E_IO;
    if (cstr_eq(words[0], "cut"))
        drbd_model_cut(node, peer);
    else if (cstr_eq(words[0], "fail"))
        drbd_model_disk_error(node, peer);
    else if (cstr_eq(words[0], "restart"))
        drbd_model_power_cut(node, peer, false);
    return 0;
}

/* Each command, with online=0 during a partition, gets the lines: its result, whether a handshake
 * was refused, both devices, and for each copy its state, generation and blocks. */
static int run_model(void)
{
    struct drbd_model_node nodes[2] = {{.last_id = 1 << 24}, {.last_id = 2 << 24}};
    for (char line[512]; fgets(line, sizeof line, stdin); fflush(stdout)) {
        char *words[WORDS_MAX + 1] = {0}, *rest = line;
        for (int i = 0; i < WORDS_MAX && rest; i++)
            words[i] = strsep(&rest, " \n");
        const int side = cstr_eq(words[0], "b");
        puts(err_text(change_model(&nodes[side], &nodes[!side], words + 1)));
        enum drbd_model_handshake handshake = DRBD_HANDSHAKE_NONE;
        if (number_of(words, "online"))
            handshake = drbd_model_settle(&nodes[0], &nodes[1]);
        for (int i = 0; i < 2; i++)
            drbd_model_notice(&nodes[i]);
        puts(handshake >= DRBD_HANDSHAKE_WRONG_SECRET ? "refused" : "");
        for (int i = 0; i < 2; i++)
            print_status(drbd_model_status(&nodes[i]));
        for (int i = 0; i < 2; i++) {
            const struct drbd_model_copy *c = &nodes[i].copy;
            printf("%d %u %llu %u %u\n", c->exists, c->state,
                   (unsigned long long)drbd_model_generation(&nodes[i]), c->data[0], c->data[1]);
        }
    }
    return 0;
}

int main(int argc, char **argv)
{
    if (argc == 2 && cstr_eq(argv[1], "remove"))
        return replica_remove_all(false, NULL) < 0;
    if (argc == 3 && cstr_eq(argv[1], "empty"))
        return empty(argv[2]);
    if (argc < 3)
        return argc < 2 ? 2 : cstr_eq(argv[1], "model") ? run_model() : print_devices();
    const int side = cstr_eq(argv[1], "b");
    return (side ? call_driver : call_engine)(argv[2], call_of(side, argv + 3));
}
