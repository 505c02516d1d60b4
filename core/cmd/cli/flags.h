/* The names of all flags. The table of commands says which a command takes, and what they mean. */
#ifndef CLI_FLAGS_H
#define CLI_FLAGS_H

/* X(ID, name, letter, once). If a flag is repeated, the values of a list add up, and otherwise the
 * last one counts. once: a second value is refused instead, since a user may expect both to apply.
 * A command may also take each value, from `uses` of struct args.
 */
#define FLAG_TABLE(X)                                                 \
    X(ADMIN, "admin", 0, false)                                       \
    X(ALL, "all", 0, false)                                           \
    X(ALL_NAMESPACES, "all-namespaces", 'A', false)                   \
    X(ALLOW_INCOMPLETE, "allow-incomplete", 0, false)                 \
    X(ALLOW_MODULE_LOSS, "allow-module-loss", 0, false)               \
    X(ALLOW_QUORUM_LOSS, "allow-quorum-loss", 0, false)               \
    X(AS, "as", 0, false)                                             \
    X(ATTEMPT, "attempt", 0, false)                                   \
    X(BACKUP, "backup", 0, false)                                     \
    X(CA_FINGERPRINT, "ca-fingerprint", 0, false)                     \
    X(CA_HASH, "ca-hash", 0, false)                                   \
    X(CERTIFICATE_AUTHORITY, "certificate-authority", 0, false)       \
    X(CHECK, "check", 0, false)                                       \
    X(CLUSTER, "cluster", 0, false)                                   \
    X(CONFIG, "config", 0, true)                                      \
    X(CONSISTENT, "consistent", 0, false)                             \
    X(CONTENTS, "contents", 0, false)                                 \
    X(CONTEXT, "context", 0, false)                                   \
    X(DATA, "data", 0, true)                                          \
    X(DEADLINE, "deadline", 0, false)                                 \
    X(DELETE_DATA, "delete-data", 0, false)                           \
    X(DESCRIPTION, "description", 0, false)                           \
    X(DIR, "dir", 0, false)                                           \
    X(DISABLE, "disable", 0, false)                                   \
    X(DRAIN_TIMEOUT, "drain-timeout", 0, false)                       \
    X(DRY_RUN, "dry-run", 0, false)                                   \
    X(DURATION, "duration", 0, false)                                 \
    X(EMPTY_VOLUMES, "empty-volumes", 0, false)                       \
    X(ENDPOINT, "endpoint", 0, false)                                 \
    X(ERASE_VOLUMES, "erase-volumes", 0, false)                       \
    X(ETCD_LISTEN, "etcd-listen", 0, false)                           \
    X(EXPORT_CA, "export-ca", 0, false)                               \
    X(FILE, "file", 0, true)                                          \
    X(FOLLOW, "follow", 'f', false)                                   \
    X(FORCE, "force", 0, false)                                       \
    X(FROM, "from", 0, true)                                          \
    X(GREP, "grep", 0, true)                                          \
    X(GROUP, "group", 0, true)                                        \
    X(HOST, "host", 0, true)                                          \
    X(HOST_PORT, "host-port", 0, false)                               \
    X(IMAGE, "image", 0, true)                                        \
    X(IN_PLACE, "in-place", 0, false)                                 \
    X(INSECURE_SKIP_TLS_VERIFY, "insecure-skip-tls-verify", 0, false) \
    X(INTERFACE, "interface", 0, true)                                \
    X(JOIN, "join", 0, false)                                         \
    X(JOIN_ROLE, "join-role", 0, false)                               \
    X(KEEP_CONFIGURATION, "keep-configuration", 0, false)             \
    X(KEEP_ID, "keep-id", 0, false)                                   \
    X(KEY, "key", 0, true)                                            \
    X(KUBECONFIG, "kubeconfig", 0, false)                             \
    X(LISTEN, "listen", 0, true)                                      \
    X(MAX_SIZE, "max-size", 0, false)                                 \
    X(MAX_UNAVAILABLE, "max-unavailable", 0, false)                   \
    X(MOUNT, "mount", 0, false)                                       \
    X(NAME, "name", 0, false)                                         \
    X(NAMESPACE, "namespace", 'n', false)                             \
    X(NO_WAIT, "no-wait", 0, false)                                   \
    X(NODE, "node", 0, true)                                          \
    X(NODES, "nodes", 0, false)                                       \
    X(OLD_CA, "old-ca", 0, false)                                     \
    X(ONLY_MEMBER, "only-member", 0, false)                           \
    X(OTHER_CLUSTER, "other-cluster", 0, false)                       \
    X(OUT, "out", 0, false)                                           \
    X(OUTPUT, "output", 'o', false)                                   \
    X(OVERWRITE, "overwrite", 0, false)                               \
    X(PACKET_SIZE, "packet-size", 0, false)                           \
    X(PASSPHRASE_FILE, "passphrase-file", 0, false)                   \
    X(PATH, "path", 0, true)                                          \
    X(PEER_LISTEN, "peer-listen", 0, true)                            \
    X(PIN, "pin", 0, false)                                           \
    X(PLAIN, "plain", 0, false)                                       \
    X(PORT, "port", 0, true)                                          \
    X(PREVIOUS, "previous", 'p', false)                               \
    X(PUBLISH, "publish", 'p', false)                                 \
    X(REASON, "reason", 0, false)                                     \
    X(RECURSIVE, "recursive", 'r', false)                             \
    X(RELEASE_KEY, "release-key", 0, true)                            \
    X(REQUEST_TIMEOUT, "request-timeout", 0, false)                   \
    X(RESCUE, "rescue", 0, true)                                      \
    X(RESCUE_LISTEN, "rescue-listen", 0, true)                        \
    X(RESTORE, "restore", 0, true)                                    \
    X(ROLE, "role", 0, false)                                         \
    X(SELECTOR, "selector", 'l', false)                               \
    X(SERVER, "server", 's', false)                                   \
    X(SINCE, "since", 0, false)                                       \
    X(SIZE, "size", 0, false)                                         \
    X(SKIP_DRAIN, "skip-drain", 0, false)                             \
    X(SNAPSHOT, "snapshot", 0, true)                                  \
    X(SOURCE, "source", 0, true)                                      \
    X(SOURCE_NODE, "source-node", 0, true)                            \
    X(STORAGE_CLASS, "storage-class", 0, false)                       \
    X(STRIP_COMPONENTS, "strip-components", 0, false)                 \
    X(TAIL, "tail", 0, false)                                         \
    X(TIME, "time", 0, false)                                         \
    X(TIMEOUT, "timeout", 0, false)                                   \
    X(TLS_SERVER_NAME, "tls-server-name", 0, false)                   \
    X(TO, "to", 0, false)                                             \
    X(TOKEN, "token", 0, false)                                       \
    X(TPM, "tpm", 0, false)                                           \
    X(TRIAL, "trial", 0, false)                                       \
    X(TTL, "ttl", 0, false)                                           \
    X(UNDO, "undo", 0, false)                                         \
    X(USER, "user", 0, false)                                         \
    X(VERSION, "version", 0, false)                                   \
    X(VOLUMES_FROM, "volumes-from", 0, true)                          \
    X(WAIT, "wait", 0, false)                                         \
    X(YES, "yes", 'y', false)

#define X(id, name, letter, once) FLAG_##id,
enum flag { FLAG_NONE, FLAG_TABLE(X) FLAG_COUNT };
#undef X

#endif
