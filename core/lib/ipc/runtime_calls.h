/*
 * lib/port/runtime.h as tables. Its rows generate the client (runtime_link.c), the server
 * (runtime_serve.c), and the encoding and validation between them (runtime_msg.c).
 *
 * Only `node` has a link to `runtime` (role.c), and `runtime` accepts only RUNTIME_CALLS. A message
 * that breaks a rule here never reaches the driver, which still has to check what names and paths
 * mean. packed.h explains the rules; the checks that they name are in runtime_msg.c.
 *
 * Both roles are executions of their supervisor's /proc/self/exe, so rows can change freely.
 */
#ifndef IPC_RUNTIME_CALLS_H
#define IPC_RUNTIME_CALLS_H

#include "lib/ipc/packed.h"
#include "lib/port/check_socket.h"
#include "lib/port/disk_space.h"
#include "lib/port/policy.h"
#include "lib/port/replica.h"
#include "lib/port/rules.h"
#include "lib/port/runtime.h"
#include "lib/port/volume_copy_call.h"
#include "lib/port/volume_dir.h"

/* clang-format off */

/* Parameters. Each expands to (C type, name, member of packed.h), and may end with rules. */
#define ARG(type, name, ...)    (type, name, MEMBER(name, __VA_ARGS__))
#define TEXT(name, ...)         ARG(const char *, name, __VA_ARGS__)
#define STRUCT(type, name, ...) (const struct type *, name, MEMBER_STRUCT(type, name, __VA_ARGS__))
#define DESCRIPTOR(name)        (int, name, MEMBER_FD(name)) /* it becomes the callee's */
#define ARRAY(type, name, count, ...)                                                              \
    (const struct type *, name, MEMBER_ARRAY(type, name, count, __VA_ARGS__)), (size_t, count, {0})

/* The callbacks that end a call's parameters, named as in struct runtime_callbacks. */
#define NO_RESPONSE
#define DONE       (runtime_done_fn *, done), (void *, ctx)
#define STREAMS    (runtime_streams_fn *, streams_done), (void *, ctx)
#define IMAGE      (runtime_image_fn *, image_done), (void *, ctx)
#define USAGE      (runtime_usage_fn *, usage_done), (void *, ctx)
#define ROOM       (runtime_room_fn *, room_done), (void *, ctx)
#define DISK_SPACE (runtime_disk_space_fn *, disk_space_done), (void *, ctx)
#define STATE      (const struct runtime_state_fns *, state), DONE
#define IMAGES     (runtime_image_fn *, each_image), DONE
#define REJECTIONS (runtime_rejected_fn *, rejected), DONE

/* X(member of struct runtime_ops, callbacks, the parameters before them) */
#define RUNTIME_CALLS(X)                                                                           \
    X(state, STATE)                                                                                \
    X(pod_create, DONE, STRUCT(runtime_pod, pod))                                                  \
    X(pod_stop, DONE, TEXT(uid))                                                                   \
    X(pod_remove, DONE, TEXT(uid))                                                                 \
    X(pod_file, DONE, TEXT(uid), TEXT(name), ARG(struct str, content))                             \
    X(container_create, DONE, STRUCT(runtime_container, container))                                \
    X(container_start, DONE, TEXT(id))                                                             \
    X(container_kill, DONE, TEXT(id), ARG(int, signal), ARG(uint8_t, stop_reason))                 \
    X(container_remove, DONE, TEXT(id))                                                            \
    X(container_update, DONE, TEXT(id), ARG(struct str, resources_json))                           \
    X(exec, STREAMS, STRUCT(runtime_exec, exec))                                                   \
    X(attach, STREAMS, STRUCT(runtime_exec, exec))                                                 \
    X(resize, NO_RESPONSE, ARG(uint64_t, session), ARG(uint16_t, columns), ARG(uint16_t, rows))    \
    X(session_close, NO_RESPONSE, ARG(uint64_t, session))                                          \
    X(dial, STREAMS, TEXT(pod_uid), ARG(uint16_t, port))                                           \
    X(log_open, STREAMS, TEXT(log_path))                                                           \
    X(log_rotate, DONE, TEXT(container_id))                                                        \
    X(termination_open, STREAMS, TEXT(container_id))                                               \
    X(volume_set, DONE, STRUCT(runtime_volume, volume))                                            \
    X(volume_open, STREAMS, TEXT(path))                                                            \
    X(volume_room, ROOM, TEXT(path))                                                               \
    X(volume_remove, DONE, TEXT(name))                                                             \
    X(host_path, DONE, TEXT(path), TEXT(type, .optional = true), ARG(bool, make_parents))          \
    X(image_pull, IMAGE, STRUCT(runtime_pull, pull))                                               \
    X(image_get, IMAGE, TEXT(image))                                                               \
    X(image_list, IMAGES)                                                                          \
    X(image_remove, DONE, TEXT(id))                                                                \
    X(image_load, IMAGE, DESCRIPTOR(fd))                                                           \
    X(layer_open, STREAMS, TEXT(name))                                                             \
    X(plugin_open, STREAMS, ARG(enum runtime_plugin_file, what, .max = RUNTIME_DEVICE_DIRECTORIES),\
      TEXT(name), ARG(struct str, input))                                                          \
    X(usage, USAGE, TEXT(of))                                                                      \
    X(counters, STREAMS, ARG(bool, disks))                                                         \
    X(rules_apply, REJECTIONS, STRUCT(rules_table, table))                                         \
    X(network_setup, DONE, STRUCT(runtime_network, network))                                       \
    X(routes_apply, DONE, STRUCT(runtime_routes, routes))                                          \
    X(policy_apply, REJECTIONS, STRUCT(policy_table, table))                                       \
    X(announcer_open, STREAMS, TEXT(link))                                                         \
    X(volume_dir, STREAMS, STRUCT(volume_dir_call, call))                                          \
    X(volume_copy, DONE, STRUCT(volume_copy_call, call))                                           \
    X(disk_space, DISK_SPACE, STRUCT(disk_space_request, request))                                 \
    X(deleted_volume, STREAMS,                                                                     \
      ARG(enum deleted_volume_action, action, .max = DELETED_VOLUME_ACTIONS - 1),                  \
      TEXT(path), ARG(struct str, record))                                                         \
    X(replica, STREAMS, STRUCT(replica_call, call))                                                \
    X(check_attach, DONE, STRUCT(net_addr, addrs, .count = 2, .check = check_attach_addrs))        \
    X(check_socket, STREAMS, STRUCT(check_socket, request))

/* X(member of struct runtime_callbacks, its parameters after ctx). One ends each call, and `done`
 * any that fails. */
#define RUNTIME_RESPONSES(X)                                                                       \
    X(done, STRUCT(runtime_result, result))                                                        \
    X(streams_done, STRUCT(runtime_result, result), STRUCT(runtime_streams, streams))              \
    X(image_done, STRUCT(runtime_result, result), STRUCT(runtime_image, image))                    \
    X(usage_done, STRUCT(runtime_result, result), STRUCT(runtime_usage, usage))                    \
    X(room_done, STRUCT(runtime_result, result), STRUCT(runtime_room, room))                       \
    X(disk_space_done, STRUCT(runtime_result, result), STRUCT(disk_space, space))

/* The same for those that may precede the response. */
#define RUNTIME_PARTS(X)                                                                           \
    X(each_image, STRUCT(runtime_result, result), STRUCT(runtime_image, image))                    \
    X(rejected, ARG(size_t, index), TEXT(reason))

/* The same for struct runtime_state_fns. */
#define RUNTIME_STATE_PARTS(X)                                                                     \
    X(pod, TEXT(uid), TEXT(namespace), TEXT(name),                                                 \
      ARRAY(net_addr, addrs, addr_count, .max = RUNTIME_MAX_ADDRS), ARG(bool, alive))              \
    X(container, TEXT(pod_uid), TEXT(id), TEXT(name), ARG(uint32_t, attempt), TEXT(image_id),      \
      ARG(enum runtime_container_state, state),                                                    \
      STRUCT(runtime_exit, exit, .optional = true, .check = check_container_exit))

/* The same for struct runtime_events, except `connected`, which the client raises itself. */
#define RUNTIME_EVENTS(X)                                                                          \
    X(container_exited, TEXT(pod_uid), TEXT(id), STRUCT(runtime_exit, exit))                       \
    X(pod_died, TEXT(pod_uid))                                                                     \
    X(exec_exited, ARG(uint64_t, session), STRUCT(runtime_exit, exit))                             \
    X(network_changed, ARG(unsigned, parts))                                                       \
    X(firewall_checked, TEXT(problem))                                                             \
    X(host_checked, TEXT(findings))

/* X(struct, all of its members). A struct comes after those that it contains. */
#define RUNTIME_STRUCTS(X)                                                                         \
    X(net_addr, MEMBER(family), MEMBER(ip), MEMBER(port), MEMBER(scope), MEMBER_CHECK(check_addr)) \
    X(net_prefix, MEMBER_STRUCT(net_addr, addr), MEMBER(bits), MEMBER_CHECK(check_prefix))         \
    X(runtime_result, MEMBER(rc), MEMBER(message, .optional = true), MEMBER_CHECK(check_result))   \
                                                                                                   \
    /* Pods and containers */                                                                      \
    X(runtime_pod, MEMBER(uid), MEMBER(namespace), MEMBER(name), MEMBER(hostname, .optional = true),\
      MEMBER(cgroup), MEMBER(network_json), MEMBER(host_network), MEMBER(host_pid),                \
      MEMBER(host_ipc), MEMBER(own_users), MEMBER(external_runtime, .optional = true),             \
      MEMBER_STRUCT(net_addr, addrs), MEMBER(addr_count, .max = RUNTIME_MAX_ADDRS),                \
      MEMBER(sysctls), MEMBER(resources_json), MEMBER_CHECK(check_pod))                            \
    X(runtime_container, MEMBER(pod_uid), MEMBER(id), MEMBER(name), MEMBER(attempt),               \
      MEMBER(image_id), MEMBER(read_only_root), MEMBER(oci_spec_json), MEMBER(log_path),           \
      MEMBER(tty), MEMBER(stdin_open), MEMBER(stdin_once))                                         \
    X(runtime_exec, MEMBER(container_id), MEMBER(args), MEMBER(tty), MEMBER(in), MEMBER(out),      \
      MEMBER(error), MEMBER(kill_on_close), MEMBER(no_early_output))                               \
    X(runtime_streams, MEMBER(session), MEMBER_FD(in, .optional = true),                           \
      MEMBER_FD(out, .optional = true), MEMBER_FD(error, .optional = true))                        \
    X(runtime_exit, MEMBER(code), MEMBER(signal), MEMBER(oom), MEMBER(earlier_sandbox),            \
      MEMBER(stop_reason), MEMBER(started_ns), MEMBER(finished_ns))                                \
    X(runtime_usage, MEMBER(cpu_ns), MEMBER(memory_bytes), MEMBER(working_set_bytes),              \
      MEMBER(fs_bytes), MEMBER(inodes), MEMBER(threads))                                           \
                                                                                                   \
    /* Images */                                                                                   \
    X(runtime_pull, MEMBER(image), MEMBER(auth_json), MEMBER(neighbors_json), MEMBER(max_bytes),   \
      MEMBER(records), MEMBER(namespace))                                                          \
    X(runtime_image, MEMBER(id), MEMBER(repo_digest, .optional = true), MEMBER(names),             \
      MEMBER(size_bytes), MEMBER(config_json), MEMBER(pull_records), MEMBER(pulled_for_pod),       \
      MEMBER(pinned))                                                                              \
                                                                                                   \
    /* Volumes */                                                                                  \
    X(runtime_file, MEMBER(path), MEMBER(content), MEMBER(mode), MEMBER(uid))                      \
    X(runtime_volume, MEMBER(pod_uid), MEMBER(name), MEMBER(kind, .max = RUNTIME_VOLUME_DEVICE),   \
      MEMBER(shown_as, .optional = true), MEMBER(exists), MEMBER(size_limit_bytes),                \
      MEMBER(fs_group), MEMBER(path, .optional = true), MEMBER(claim, .optional = true),           \
      MEMBER(make), MEMBER(group_once), MEMBER(encryption, .max = RUNTIME_ENCRYPT_REQUIRED),       \
      MEMBER_ARRAY(runtime_file, files, file_count))                                               \
    X(volume_dir_call, MEMBER(action, .max = VOLUME_DIR_LINK), MEMBER(path), MEMBER(timeout_ms),   \
      MEMBER(record), MEMBER(fs_group), MEMBER(group_once), MEMBER(read_only), MEMBER(force),      \
      MEMBER(type, .optional = true), MEMBER(source, .optional = true),                            \
      MEMBER(options, .optional = true))                                                           \
    X(volume_copy_call, MEMBER(action, .max = VOLUME_COPY_SWEEP), MEMBER(id), MEMBER(sources),     \
      MEMBER(never_used), MEMBER(elsewhere), MEMBER(clone), MEMBER(encrypt), MEMBER(keep),         \
      MEMBER(pods),                                                                                \
      MEMBER(max_pause_ms), MEMBER(directory), MEMBER(kept), MEMBER_CHECK(check_volume_copy))      \
    X(replica_call, MEMBER(action, .max = REPLICA_ACTIONS - 1), MEMBER(name), MEMBER(directory),   \
      MEMBER(port), MEMBER(device_bytes), MEMBER(state),                                           \
      MEMBER(create, .max = REPLICA_REBUILD), MEMBER(verify), MEMBER(force), MEMBER(format),       \
      MEMBER(undelete), MEMBER_STRUCT(net_addr, address), MEMBER_STRUCT(net_addr, peer_address),   \
      MEMBER(secret), MEMBER(key))                                                                 \
    X(runtime_room, MEMBER(size_bytes), MEMBER(free_bytes), MEMBER(available_bytes),               \
      MEMBER(inodes), MEMBER(inodes_free))                                                         \
    X(disk_space_request, MEMBER(directory), MEMBER(grants), MEMBER(grants_unknown), MEMBER(keep), \
      MEMBER(min_host_bytes), MEMBER_CHECK(check_disk_request))                                    \
    X(disk_space, MEMBER(available_bytes), MEMBER(granted_bytes), MEMBER(filled_bytes),            \
      MEMBER(volumes), MEMBER(host), MEMBER(host_room_bytes), MEMBER(deleted_count),               \
      MEMBER(purging_count), MEMBER(missing_count), MEMBER(missing_hash), MEMBER(slow))            \
                                                                                                   \
    /* The network */                                                                              \
    X(runtime_network, MEMBER_STRUCT(net_prefix, pods), MEMBER_STRUCT(net_prefix, cluster),        \
      MEMBER_STRUCT(net_addr, dns), MEMBER(dns_disabled), MEMBER_CHECK(check_network))             \
    X(rules_service, MEMBER(protocol), MEMBER_STRUCT(net_addr, vip), MEMBER(node_port),            \
      MEMBER(host_port), MEMBER(affinity_s), MEMBER(masquerade), MEMBER(cluster_address),          \
      MEMBER(ipvs), MEMBER(silent), MEMBER(local), MEMBER(list_ids), MEMBER(list_stays),           \
      MEMBER(affinity_id),                                                                         \
      MEMBER_ARRAY(net_addr, backends, backend_count, SHARED_BY(list_ids[RULES_BACKENDS])),        \
      MEMBER_ARRAY(net_addr, inside, inside_count, SHARED_BY(list_ids[RULES_INSIDE])),             \
      MEMBER_ARRAY(net_prefix, sources, source_count, SHARED_BY(list_ids[RULES_SOURCES]),          \
                   .check_element = check_source),                                                 \
      MEMBER_CHECK(check_service))                                                                 \
    X(rules_table, MEMBER_ARRAY(rules_service, services, service_count),                           \
      MEMBER_STRUCT(net_prefix, pods), MEMBER_STRUCT(net_prefix, cluster),                         \
      MEMBER_STRUCT(net_addr, dns), MEMBER(partial),                                               \
      MEMBER_ARRAY(rules_service, former, former_count), MEMBER(scheduler),                        \
      MEMBER_CHECK(check_rules))                                                                   \
    X(policy_entry, MEMBER(kind, .max = POLICY_KINDS - 1), MEMBER(protocol, .max = UINT8_MAX),     \
      MEMBER(number), MEMBER_STRUCT(net_addr, first), MEMBER_STRUCT(net_addr, last))               \
    X(policy_table, MEMBER_ARRAY(policy_entry, at, count), MEMBER(partial),                        \
      MEMBER_ARRAY(policy_entry, former, former_count), MEMBER_CHECK(check_policy))                \
    X(tunnel_key, MEMBER(bytes))                                                                   \
    X(tunnel_end, MEMBER_STRUCT(net_prefix, pods), MEMBER_STRUCT(net_addr, address),               \
      MEMBER_STRUCT(tunnel_key, key), MEMBER_CHECK(check_tunnel_end))                              \
    X(runtime_route, MEMBER_STRUCT(tunnel_end, peer), MEMBER(kind, .max = TUNNEL_KINDS - 1),       \
      MEMBER(gone), MEMBER_STRUCT(tunnel_key, former_key), MEMBER(unless_met), MEMBER(standby),    \
      MEMBER(tunneled))                                                                            \
    X(runtime_routes, MEMBER_ARRAY(runtime_route, at, count), MEMBER(partial),                     \
      MEMBER_STRUCT(tunnel_end, self), MEMBER_STRUCT(net_prefix, cluster), MEMBER(open),           \
      MEMBER(guarded), MEMBER(refilter), MEMBER(encrypt), MEMBER(udp_port), MEMBER(tell_key),      \
      MEMBER(turn_key), MEMBER(learned), MEMBER_CHECK(check_routes))                               \
    X(check_socket, MEMBER(kind, .max = CHECK_SOCKET_KINDS - 1), MEMBER(from_pod),                 \
      MEMBER_STRUCT(net_addr, to), MEMBER_CHECK(check_socket_target))

/* clang-format on */

#endif
