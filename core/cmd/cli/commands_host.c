/* The table of commands: those for this host, and about the program itself. See table.h. */
#include "cmd/cli/commands.h"

/* clang-format off */
const struct cli_flag cli_cluster_flags[] = {
    {FLAG_KUBECONFIG, "FILE", "The only kubeconfig to read"},
    {FLAG_CONTEXT, "CONTEXT", "The context (default: the current one)"},
    {FLAG_CLUSTER, "NAME", "In place of the context's cluster"},
    {FLAG_USER, "NAME", "In place of the context's user"},
    {FLAG_SERVER, "URL", "In place of the cluster's server"},
    {FLAG_CERTIFICATE_AUTHORITY, "FILE", "In place of the cluster's CA"},
    {FLAG_TLS_SERVER_NAME, "NAME", "The name that the server's certificate must have"},
    {FLAG_INSECURE_SKIP_TLS_VERIFY, NULL, "Do not verify the server"},
    {FLAG_TOKEN, "TOKEN", "A bearer token"},
    {FLAG_AS, "USER", "The user to impersonate"},
    {FLAG_REQUEST_TIMEOUT, "DURATION", "The limit for one request (default 30s; 0: none). Uploads "
                                       "and downloads fail only if they stall"},
    {0},
};

static const struct cli_flag run_flags[] = {
    {FLAG_ROLE, "all|control|node", "What to run (default all); control has no kubelet, and needs no root"},
    {FLAG_CONFIG, "FILE", "A keelson.yaml; flags take precedence"},
    {FLAG_DISABLE, "NAME,...", "Built-in parts and controllers to turn off, such as dns"},
    {FLAG_LISTEN, "ADDR:PORT", "The API address. The host's own pods reach the API with any address"},
    {FLAG_PEER_LISTEN, "ADDR:PORT", "The address for other control plane nodes; required if there are several"},
    {FLAG_ETCD_LISTEN, "ADDR:PORT", "Serve the etcd v3 API on this loopback address, as store.etcd_listen"},
    {FLAG_RESCUE_LISTEN, "ADDR:PORT", "Open the rescue port, usually 0.0.0.0:10270"},
    {FLAG_RESTORE, "FILE", "A backup to restore, as the key restore; fails if a store exists"},
    {FLAG_TPM, "DEVICE", "The TPM device or swtpm socket that seals the encryption key (default "
                         "/dev/tpmrm0, if present)"},
    {FLAG_TOKEN, "ID.SECRET", "Join a cluster with this bootstrap token, as join.token"},
    {FLAG_JOIN, "HOST:PORT,...", "The API servers to join, as join.endpoints (default: found by mDNS)"},
    {FLAG_CA_HASH, "sha256:HEX", "The hash of the CA's public key, as join.ca_hash (default: trust "
                                 "the token's signature)"},
    {FLAG_JOIN_ROLE, "worker|control-plane", "The role to join in, as join.role (default worker)"},
    {0},
};

const struct cli_command cli_host_commands[] = {
    {.name = "", .summary = "On this host", .brief = true},

    {.name = "run", .external = CLI_RUN,
     .required = "--data DIR",
     .summary = "Run Kubernetes on this Linux host",
     .details = "It runs as one supervised process tree until SIGTERM, and its API listens on "
                "127.0.0.1:6443 by default. The systemd service takes extra flags from "
                "KEELSON_FLAGS in /etc/default/keelson.",
     .examples = "sudo keelson run --data /var/lib/keelson\n"
                 "keelson run --data ./data --role control",
     .manual = "install/linux-host.md\nreference/configuration.md\noperate/disable.md",
     .flags = CLI_FLAGS(
         {FLAG_DATA, "DIR", "The data directory, which gets admin.kubeconfig; created if missing"}),
     .shared = run_flags},
    {.name = "uninstall", .main = uninstall_main,
     .summary = "Remove Keelson from this Linux host",
     .details = "It removes the service, pods, mounts, cgroups and network, and needs root.",
     .examples = "sudo keelson uninstall --delete-data",
     .manual = "install/linux-host.md#uninstall",
     .flags = CLI_FLAGS(
         {FLAG_DELETE_DATA, NULL, "Also delete the cluster's state, images and local volumes"},
         {FLAG_ERASE_VOLUMES, "NAME,...", "With --delete-data, which is otherwise refused: the "
                                          "replicated volumes that have a copy here"},
         {FLAG_DATA, "DIR", "The data directory (default: the service's, or /var/lib/keelson). The "
                            "service is removed only if it uses this one"},
         CLI_YES)},

    {.name = "container", .summary = "Run a cluster in Keelson's container image",
     .manual = "develop/container.md"},
    {.name = "container start", .external = CLI_CONTAINER_START,
     .summary = "Run the container's cluster",
     .details = "Its data directory is fixed, and its API listens on 0.0.0.0:6443 by default.",
     .examples = "keelson container start --disable dns",
     .manual = "develop/container.md",
     .flags = CLI_FLAGS({FLAG_DATA, "DIR", NULL}), .shared = run_flags},
    {.name = "container wait", .main = container_wait_main, .cluster = true,
     .summary = "Wait until the container's cluster is ready",
     .details = "It waits up to two minutes each for the kubeconfig and for a Ready node, and "
                "meanwhile names each process that has failed.",
     .examples = "keelson container wait"},

    {.name = "envtest", .main = envtest_command,
     .summary = "Print the assets directory for envtest suites",
     .details = "It has the links etcd, kube-apiserver and kubectl, with which the test suites of "
                "controller-runtime use Keelson.",
     .examples = "export KUBEBUILDER_ASSETS=$(keelson envtest)",
     .manual = "develop/envtest.md",
     .flags = CLI_FLAGS(
         {FLAG_DIR, "DIR", "Where to make the links (default: below $XDG_CACHE_HOME/keelson or "
                           "~/.cache/keelson)"})},
    {.name = "migrate", .external = CLI_MIGRATE,
     .arguments = "[DISK]",
     .summary = "Bring a disk of release 0.1.0 to this release",
     .details = "DISK is a disk or a raw disk image, which keeps its data.",
     .examples = "keelson migrate node1.img --dry-run",
     .manual = "operate/migrate.md",
     .flags = CLI_FLAGS(
         {FLAG_NODE, NULL, "In a privileged pod, instead of DISK: migrate the pod's node, and restart it"},
         {FLAG_ATTEMPT, "ID", "Do not repeat a failed migration that had this ID"},
         {FLAG_FROM, "DIR", "The output of image/mkmigration (default: this program's directory)"},
         {FLAG_DRY_RUN, NULL, "Check everything, and write nothing"})},
    {.name = "oci",
     .arguments = "[OPTION...] COMMAND [ARGUMENT...]",
     .summary = "Act as an OCI runtime with the command line of runc",
     .details = "It is also selected by invoking this program as runc. keelson oci help lists its "
                "commands.",
     .examples = "keelson oci run --bundle ./bundle web",
     .manual = "reference/oci-runtime.md"},

    {.name = "", .summary = "This program", .brief = true},

    {.name = "completion", .main = completion_main,
     .arguments = "SHELL",
     .summary = "Print the completion script for bash, zsh or fish",
     .details = "It completes commands and flags, and the names of nodes, claims, backups, "
                "namespaces and contexts. The package and make install put the scripts in place. "
                "Otherwise, add one of these lines to the shell's startup file; in zsh, after compinit.",
     .examples = "source <(keelson completion bash)\n"
                 "source <(keelson completion zsh)\n"
                 "keelson completion fish | source"},
    {.name = "options", .main = options_main,
     .summary = "Show the flags that select a cluster",
     .details = "Keelson finds the cluster as kubectl does: in --kubeconfig, the files in "
                "$KUBECONFIG, or ~/.kube/config. In a pod without a kubeconfig, it uses the service "
                "account.\n"
                "Credential plugins (exec) and HTTP proxies work as in kubectl. SOCKS proxies are "
                "not supported. Of an auth-provider, only an OIDC id-token is used, and it is not "
                "refreshed.",
     .examples = "keelson options\n"
                 "keelson --context prod health",
     .flags = cli_cluster_flags},
    {.name = "version", .main = version_main, .report = true,
     .summary = "Print the version",
     .examples = "keelson version"},
    {.name = "help", .main = help_main,
     .arguments = "[COMMAND...]",
     .summary = "Show the help of a command",
     .examples = "keelson help volume restore\n"
                 "keelson help --all | less",
     .flags = CLI_FLAGS({FLAG_ALL, NULL, "Also that of each command below it"})},
    {0},
};
/* clang-format on */
