/* The table of commands: those that set up a cluster. See table.h. */
#include "cmd/cli/commands.h"

/* clang-format off */
const struct cli_command cli_setup_commands[] = {
    {.name = "", .summary = "Set up a cluster"},

    {.name = "config", .summary = "Create and check a machine's keelson.yaml",
     .manual = "reference/configuration.md"},
    {.name = "config new", .main = config_new_main,
     .required = "--image IMAGE | --name NAME --out DIR",
     .summary = "Generate the files of a new cluster",
     .details = "These are a cluster CA, keelson.yaml for the first node, admin.kubeconfig for "
                "kubectl and, if it is missing, recovery-passphrase.txt. A configuration or "
                "kubeconfig that it replaces is saved as FILE.XXXXXXXX.yaml.",
     .examples = "keelson config new --image keelson.img --endpoint 192.0.2.10:6443\n"
                 "keelson config new --name node1 --out cluster",
     .manual = "operate/releases.md#create-a-signing-key",
     .flags = CLI_FLAGS(
         {FLAG_IMAGE, "IMAGE", "Write keelson.yaml into this disk image instead of a file"},
         {FLAG_OUT, "DIR", "Where to write the files (with --image: the current directory, unless "
                           "it already has an admin.kubeconfig)"},
         {FLAG_NAME, "NAME", "The name of the node and the cluster (with --image: from DHCP or "
                             "the hardware)"},
         {FLAG_RELEASE_KEY, "FILE", "The private or public key whose releases the node installs "
                                    "(default: release-key.pem in DIR or the current directory, "
                                    "or a new one)"},
         {FLAG_ENDPOINT, "HOST:PORT", "The API address for clients (default 127.0.0.1:6443)"})},
    {.name = "config put", .main = config_put_main,
     .arguments = "FILE", .required = "--image IMAGE",
     .summary = "Validate a keelson.yaml and write it into a disk image",
     .details = "The image keeps its ca, name, endpoint, releases and encryption, unless FILE sets "
                "them or has join. If that removes a CA, the previous file is saved as "
                "IMAGE.XXXXXXXX.yaml.",
     .dash = CLI_STDIN("FILE"),
     .examples = "keelson config put --image keelson.img node2.yaml",
     .flags = CLI_FLAGS({FLAG_IMAGE, "IMAGE", "The disk image"})},
    {.name = "config validate", .main = config_validate_main, .report = true,
     .arguments = "FILE...",
     .summary = "Validate each keelson.yaml as a node does",
     .details = "It reports all mistakes at once, but checks a rule between keys only if those are valid.",
     .dash = CLI_STDIN("FILE"),
     .examples = "keelson config validate node1.yaml node2.yaml"},
    {.name = "config keys", .main = config_keys_main, .report = true,
     .summary = "List the keys of keelson.yaml",
     .details = "Each has its description, default and former name.",
     .examples = "keelson config keys",
     .manual = "reference/configuration.md"},

    {.name = "token", .summary = "Manage the tokens with which nodes join",
     .manual = "install/nodes.md"},
    {.name = "token create", .main = token_create_main, .cluster = true,
     .arguments = "[TOKEN]",
     .summary = "Create a token, and print a keelson.yaml that joins",
     .details = "The bootstrap token is random unless you give one.",
     .examples = "keelson token create --image keelson.img\n"
                 "keelson token create --role control-plane --ttl 7d --out node2.yaml",
     .manual = "install/nodes.md",
     .flags = CLI_FLAGS(
         {FLAG_ROLE, "worker|control-plane", "The only role that it admits (default worker)"},
         {FLAG_OUT, "FILE", "Write keelson.yaml to this file"},
         {FLAG_IMAGE, "IMAGE", "Write keelson.yaml into this disk image"},
         {FLAG_CONFIG, "FILE", "Include the keys of this keelson.yaml, except join. It must not "
                               "have ca"},
         {FLAG_NAME, "NAME", "The node's name (default: from DHCP or the hardware)"},
         {FLAG_ENDPOINT, "HOST:PORT,...", "The API servers to join (default: the cluster's)"},
         {FLAG_TTL, "DURATION", "The token's lifetime (default 24h; 0: no limit)"},
         {FLAG_DESCRIPTION, "TEXT", "A note for token list"})},
    {.name = "token list", .main = token_list_main, .cluster = true, .report = true,
     .summary = "List the tokens, without their secrets",
     .examples = "keelson token list"},
    {.name = "token delete", .main = token_delete_main, .cluster = true,
     .arguments = "ID",
     .summary = "Delete a token",
     .examples = "keelson token delete abcdef"},

    {.name = "access", .summary = "Issue, renew and revoke users' certificates",
     .manual = "operate/access.md"},
    {.name = "access issue", .main = access_issue_main, .cluster = true,
     .arguments = "USER",
     .summary = "Write USER.kubeconfig with a new key and certificate",
     .dash = CLI_STDOUT("The FILE of --out"),
     .examples = "keelson access issue alice --admin\n"
                 "keelson access issue bob --group developers --ttl 90d",
     .manual = "operate/access.md",
     .flags = CLI_FLAGS(
         {FLAG_ADMIN, NULL, "An administrator, in the group keelson:admins"},
         {FLAG_GROUP, "GROUP", "A member of this one group"},
         {FLAG_TTL, "DURATION", "The lifetime, from 10m to 1y, or to 10y with --admin (default 1y)"},
         {FLAG_OUT, "FILE", "Write to this file"},
         {FLAG_TIMEOUT, "DURATION", "How long to wait for approval (default 10m; 0: no limit)"})},
    {.name = "access renew", .main = access_renew_main, .cluster = true,
     .summary = "Renew the certificate in the current kubeconfig",
     .details = "It also replaces the key and the CA bundle, and drops the file's comments.",
     .examples = "keelson access renew",
     .flags = CLI_FLAGS(
         {FLAG_TTL, "DURATION", "The lifetime (default: that of the current certificate)"},
         {FLAG_TIMEOUT, "DURATION", "How long to wait for approval (default 10m; 0: no limit)"})},
    {.name = "access list", .main = access_list_main, .cluster = true, .report = true,
     .summary = "List users' certificates, and the revocations",
     .examples = "keelson access list"},
    {.name = "access revoke", .main = access_revoke_main, .cluster = true,
     .arguments = "USER",
     .summary = "Revoke all certificates of a user or a node",
     .examples = "keelson access revoke alice --reason 'lost laptop'\n"
                 "keelson access revoke system:node:node3",
     .flags = CLI_FLAGS(
         {FLAG_KEY, "KEY", "Only those for this key, as access list or access renew shows it"},
         {FLAG_REASON, "TEXT", "A note for access list"},
         {FLAG_FORCE, NULL, "Even if that revokes the kubeconfig in use"},
         CLI_YES)},
    {.name = "access prepare-recovery", .main = access_prepare_recovery_main,
     .summary = "Begin a recovery with physical access",
     .details = "It writes recovery.pub, which makes a control plane node issue a certificate when "
                "it boots.",
     .examples = "keelson access prepare-recovery --image /dev/sdb",
     .manual = "recover/locked-out.md#recover-with-physical-access",
     .flags = CLI_FLAGS(
         {FLAG_KEY, "FILE", "The private key, generated if it is missing (default recovery.key)"},
         {FLAG_IMAGE, "IMAGE", "Put recovery.pub into this disk or disk image"})},
    {.name = "access recover", .main = access_recover_main, .cluster = true,
     .summary = "Fetch the recovery certificate from the node",
     .examples = "keelson access recover --server https://192.0.2.10:6443",
     .manual = "recover/locked-out.md#recover-with-physical-access",
     .flags = CLI_FLAGS(
         {FLAG_KEY, "FILE", "The private key (default recovery.key)"},
         {FLAG_CA_FINGERPRINT, "TEXT", "Trust the CA that the node's screen shows"},
         {FLAG_OUT, "FILE", "Write to this file (default recovery.kubeconfig)"},
         CLI_YES)},

    {.name = "dev", .summary = "Run disposable clusters on this Linux host",
     .details = "They need no root. A cluster is named default unless you give a name.",
     .manual = "develop/dev-cluster.md"},
    {.name = "dev up", .main = dev_up_main,
     .arguments = "[CLUSTER]",
     .summary = "Create or start a development cluster",
     .details = "It makes keelson-dev-CLUSTER the current context. A stopped cluster keeps its "
                "data, and the flags that are not given again.\n"
                "A PORT is [HOST-PORT:]CLUSTER-PORT[/udp], and each list has up to 32.",
     .examples = "keelson dev up\n"
                 "keelson dev up shop --nodes 3 -p 8080:80 -p 8443:443",
     .manual = "develop/dev-cluster.md",
     .flags = CLI_FLAGS(
         {FLAG_NODES, "N", "A control plane node and N-1 workers (default 1; at most 16)"},
         {FLAG_PUBLISH, "PORT,...", "Forward these ports of the host's 127.0.0.1 to node1"},
         {FLAG_HOST_PORT, "PORT,...", "Offer these ports of the host's 127.0.0.1 at "
                                      "host.keelson.internal, and at each node's 127.0.0.1"},
         {FLAG_MOUNT, "DIR[:PATH]", "Show this directory on each node, for hostPath volumes; may be repeated"},
         {FLAG_KEEP_ID, NULL, "For a new cluster: pods that run with your user ID own your files, "
                              "instead of root"},
         {FLAG_CONFIG, "FILE", "Give the nodes the keys of this keelson.yaml"},
         {FLAG_KUBECONFIG, "FILE", "Add the context here (default: $KUBECONFIG or ~/.kube/config)"},
         {FLAG_TIMEOUT, "DURATION", "How long to wait for the nodes (default 2m; 0: no limit)"})},
    {.name = "dev stop", .main = dev_stop_main,
     .arguments = "[CLUSTER]",
     .summary = "Stop a development cluster or a node, and keep its data",
     .examples = "keelson dev stop shop\n"
                 "keelson dev stop shop --node node2",
     .flags = CLI_FLAGS({FLAG_NODE, "NODE,...", "Only these nodes, without a drain, as in a failure"})},
    {.name = "dev start", .main = dev_start_main,
     .arguments = "[CLUSTER]",
     .summary = "Start the stopped nodes of a running development cluster",
     .examples = "keelson dev start shop --node node2",
     .flags = CLI_FLAGS(
         {FLAG_NODE, "NODE,...", "Only these nodes"},
         {FLAG_TIMEOUT, "DURATION", "How long to wait for the nodes (default 2m; 0: no limit)"})},
    {.name = "dev kubeconfig", .main = dev_kubeconfig_main,
     .arguments = "[CLUSTER]",
     .summary = "Print a development cluster's kubeconfig",
     .details = "It contains the administrator's key.",
     .examples = "keelson dev kubeconfig shop >shop.kubeconfig"},
    {.name = "dev down", .main = dev_down_main,
     .arguments = "[CLUSTER]",
     .summary = "Delete a development cluster and its context",
     .details = "It is no error if there is none.",
     .examples = "keelson dev down shop"},
    {.name = "dev list", .main = dev_list_main, .report = true,
     .summary = "List your development clusters",
     .details = "Each is running, stopped, or changing while another command works on it.",
     .examples = "keelson dev list"},
    {0},
};
/* clang-format on */
