/* The table of commands: those that operate and repair a cluster. See table.h. */
#include "cmd/cli/commands.h"

/* clang-format off */
#define PIN_FLAG {FLAG_PIN, "sha256//BASE64", "Trust this key, from the node's screen, instead of the cluster's CA"}
#define RESCUE_FLAG {FLAG_RESCUE, NULL, "NODE is the HOST[:PORT] of a rescue port"}
#define HURRY_FLAG {FLAG_FORCE, NULL, "Give pods only 30 seconds; also hurries an earlier request"}
#define WAIT_FLAG {FLAG_TIMEOUT, "DURATION", "How long to wait (default: no limit)"}

static const struct cli_flag power_flags[] = {
    CLI_NO_WAIT,
    {FLAG_TIMEOUT, "DURATION", "How long to wait (default 1h; 0: no limit)"},
    CLI_YES,
    {0},
};

static const struct cli_flag upgrade_flags[] = {
    {FLAG_SELECTOR, "LABEL,...", "Only the nodes with these labels"},
    {FLAG_MAX_UNAVAILABLE, "N", "Workers at a time, or a percentage (default 1)"},
    {FLAG_TRIAL, "DURATION", "The time that a node has to become healthy before it rolls back"},
    {FLAG_DRAIN_TIMEOUT, "DURATION", "Reboot a node after this time even if pods remain"},
    {FLAG_SKIP_DRAIN, NULL, "Reboot without evicting pods"},
    {FLAG_ALLOW_QUORUM_LOSS, NULL, "Accept API outages; required with exactly two control plane nodes"},
    {FLAG_ALLOW_MODULE_LOSS, NULL, "Accept a release that lacks kernel modules in use"},
    {FLAG_BACKUP, "Auto|Encrypted|None", "The backup that is taken first (default Auto)"},
    CLI_NO_WAIT,
    WAIT_FLAG,
    CLI_YES,
    {0},
};

const struct cli_command cli_operation_commands[] = {
    {.name = "", .summary = "Operate"},

    {.name = "health", .main = health_main, .cluster = true, .report = true,
     .summary = "Show the cluster's health",
     .details = "It shows members and quorum, nodes, versions, failed processes and rollouts. The "
                "exit status is 1 if the cluster has problems, and 3 if the API cannot be read.",
     .examples = "keelson health\n"
                 "keelson health --wait --timeout 5m\n"
                 "keelson health -o json",
     .manual = "operate/commands.md#check-the-clusters-health",
     .flags = CLI_FLAGS(
         {FLAG_WAIT, NULL, "Wait until the cluster is healthy"},
         {FLAG_TIMEOUT, "DURATION", "How long to wait (default 10m; 0: no limit)"})},
    {.name = "acknowledge", .main = acknowledge_main, .cluster = true,
     .arguments = "NODE [ID]",
     .summary = "Dismiss a node's finding, such as a disk warning",
     .details = "Without ID, it dismisses all findings of the node.",
     .examples = "keelson acknowledge node1",
     .manual = "operate/findings.md#acknowledge-a-finding"},
    {.name = "ui", .main = ui_main, .cluster = true,
     .summary = "Print a single-use login link for the web console",
     .examples = "keelson ui\n"
                 "keelson ui -n shop --export-ca ca.crt",
     .manual = "operate/web-console.md",
     .flags = CLI_FLAGS(
         {FLAG_NAMESPACE, "NAMESPACE", "The namespace to show (default: the context's)"},
         {FLAG_EXPORT_CA, "FILE", "Also write the cluster's CA bundle, for the browser to trust"})},

    {.name = "upgrade", .summary = "Upgrade the appliances, or roll them back",
     .manual = "operate/upgrade.md"},
    {.name = "upgrade check", .main = upgrade_check_main, .cluster = true, .report = true,
     .summary = "List the objects that an upgrade may affect",
     .details = "It looks for the changes of 0.4.0; 0.5.0 has no such changes. The exit status is 0 "
                "also if it finds some, and 1 if the search is incomplete.",
     .examples = "keelson upgrade check",
     .manual = "operate/upgrade-steps.md#cases-that-the-check-finds"},
    {.name = "upgrade start", .main = upgrade_start_main, .cluster = true,
     .arguments = "RELEASE...",
     .summary = "Start an upgrade, and follow it",
     .details = "RELEASE is an image in a registry, or a file for each architecture.",
     .examples = "keelson upgrade start keelson-0.5.1.tar\n"
                 "keelson upgrade start registry.example.com/keelson:0.5.1 -l zone=a",
     .manual = "operate/upgrade.md",
     .flags = CLI_FLAGS({FLAG_VERSION, "VERSION", "The image's version, if its tag is not one"}),
     .shared = upgrade_flags},
    {.name = "upgrade status", .main = upgrade_status_main, .cluster = true, .report = true,
     .arguments = "[UPGRADE]",
     .summary = "Show the current or the last upgrade",
     .details = "The exit status is 1 if it has failed.",
     .examples = "keelson upgrade status --wait",
     .flags = CLI_FLAGS({FLAG_WAIT, NULL, "Follow it until it ends"}, WAIT_FLAG)},
    {.name = "upgrade pause", .main = upgrade_pause_main, .cluster = true,
     .arguments = "[UPGRADE]",
     .summary = "Start no further node until upgrade resume",
     .examples = "keelson upgrade pause"},
    {.name = "upgrade resume", .main = upgrade_resume_main, .cluster = true,
     .arguments = "[UPGRADE]",
     .summary = "Continue a paused upgrade",
     .examples = "keelson upgrade resume"},
    {.name = "upgrade cancel", .main = upgrade_cancel_main, .cluster = true,
     .arguments = "[UPGRADE]",
     .summary = "Delete an upgrade that has not ended",
     .details = "Upgraded nodes keep the release.",
     .examples = "keelson upgrade cancel",
     .flags = CLI_FLAGS(CLI_YES)},
    {.name = "upgrade rollback", .main = upgrade_rollback_main, .cluster = true,
     .arguments = "[VERSION]",
     .summary = "Return to the release in the other boot slot",
     .details = "It ends a paused upgrade.",
     .examples = "keelson upgrade rollback",
     .manual = "operate/upgrade.md",
     .shared = upgrade_flags},

    {.name = "reboot", .main = reboot_main, .cluster = true,
     .arguments = "NODE",
     .summary = "Reboot an appliance, and wait until it is Ready",
     .examples = "keelson reboot node2",
     .manual = "operate/machines.md",
     .flags = CLI_FLAGS(HURRY_FLAG), .shared = power_flags},
    {.name = "shutdown", .main = shutdown_main, .cluster = true,
     .arguments = "[NODE]",
     .summary = "Power off one appliance, or all",
     .details = "It waits until the node begins to terminate its pods, or with --all until the "
                "workloads have stopped. With --all, --force is the same as --deadline 1m.",
     .examples = "keelson shutdown node2\n"
                 "keelson shutdown --all --deadline 10m",
     .manual = "operate/machines.md\noperate/shutdown.md",
     .flags = CLI_FLAGS(
         {FLAG_ALL, NULL, "Every appliance, instead of NODE; pods start again with their machines"},
         {FLAG_DEADLINE, "DURATION", "With --all: the time until all are off (default 5m; 1m to 1h)"},
         HURRY_FLAG),
     .shared = power_flags},
    {.name = "reset", .main = reset_main, .cluster = true,
     .arguments = "NODE",
     .summary = "Remove an appliance from the cluster, and erase it",
     .details = "It erases the node's state and local volumes, and waits until it has left.",
     .examples = "keelson reset node3",
     .manual = "operate/machines.md\nstorage/replicated-volumes.md",
     .flags = CLI_FLAGS(
         {FLAG_FORCE, NULL, "Proceed despite the maintenance lock, even if the cluster loses quorum "
                            "or its last control plane node"},
         {FLAG_ERASE_VOLUMES, "NAME,...", "Proceed although it has the last current copy of these "
                                          "replicated volumes; --force does not imply it"},
         {FLAG_KEEP_CONFIGURATION, NULL, "Keep its keelson.yaml, so that it joins again"}),
     .shared = power_flags},

    {.name = "firewall", .summary = "Confirm a change of the host firewall"},
    {.name = "firewall confirm", .main = firewall_confirm_main, .cluster = true,
     .summary = "Confirm a change on each node that waits for it",
     .details = "A node reverts the change otherwise. The command ends when all NodeConfigurations "
                "are applied, or one has failed.",
     .examples = "keelson firewall confirm",
     .manual = "security/firewall.md",
     .flags = CLI_FLAGS(WAIT_FLAG)},

    {.name = "image", .summary = "Load, list and remove nodes' container images"},
    {.name = "image load", .main = image_load_main, .cluster = true,
     .arguments = "ARCHIVE...",
     .summary = "Import images from archives, Docker or Podman on the nodes",
     .details = "An ARCHIVE is an OCI or Docker archive, or, if there is no such file, the name of "
                "an image in Docker or else Podman. The image gets the name that it has there.",
     .dash = CLI_STDIN("ARCHIVE"),
     .examples = "keelson image load shop.tar db.tar\n"
                 "keelson image load shop:1.0\n"
                 "docker save shop:1.0 | keelson image load - --node node1",
     .manual = "install/air-gap.md",
     .flags = CLI_FLAGS({FLAG_NODE, "NODE,...", "Only on these nodes (default: all)"})},
    {.name = "image list", .main = image_list_main, .cluster = true, .report = true,
     .arguments = "NODE",
     .summary = "List a node's images, the largest first",
     .examples = "keelson image list node1"},
    {.name = "image remove", .main = image_remove_main, .cluster = true,
     .arguments = "NODE NAME",
     .summary = "Remove an unused image, with all its names",
     .details = "NAME is one of its names, or its ID.",
     .examples = "keelson image remove node1 shop:1.0"},

    {.name = "", .summary = "Troubleshoot"},

    {.name = "logs", .main = logs_main, .cluster = true,
     .arguments = "NODE [PROCESS...]",
     .summary = "Print a node's log",
     .details = "It prints all of it, or that of up to four processes or of kernel. For a pod's log, use kubectl logs.",
     .examples = "keelson logs node1 --tail 20\n"
                 "keelson logs node1 control --since 1d --grep 'error'\n"
                 "keelson logs --rescue 192.0.2.10",
     .manual = "internals/architecture.md#processes\nreference/rescue-port.md",
     .flags = CLI_FLAGS(
         {FLAG_FOLLOW, NULL, "Keep printing new lines"},
         {FLAG_PREVIOUS, NULL, "The log of the previous boot"},
         {FLAG_TAIL, "N", "Only the last N lines (default -1: all)"},
         {FLAG_SINCE, "DURATION", "Only lines newer than this"},
         {FLAG_GREP, "PATTERN", "Only lines that match this regular expression"},
         RESCUE_FLAG, PIN_FLAG)},
    {.name = "support-bundle", .main = support_bundle_main, .cluster = true,
     .arguments = "[NODE]",
     .summary = "Save the support bundle of one node, or of each",
     .dash = CLI_STDOUT("The FILE of --out"),
     .examples = "keelson support-bundle\n"
                 "keelson support-bundle node1 --out bundle.tar.gz",
     .flags = CLI_FLAGS(
         {FLAG_OUT, "FILE", "Write to this file (default NODE-support.tar.gz)"},
         RESCUE_FLAG, PIN_FLAG)},

    {.name = "disk", .summary = "Show what uses a node's disks"},
    {.name = "disk usage", .main = disk_usage_main, .cluster = true, .report = true,
     .arguments = "NODE",
     .summary = "Show what uses a node's disks, the largest first",
     .details = "It lists volumes, hostPaths, images, pods and logs.",
     .examples = "keelson disk usage node1",
     .manual = "recover/disks.md#free-a-full-disk"},

    {.name = "files", .summary = "List, copy and remove files of hostPaths and volumes",
     .manual = "operate/node-tools.md"},
#define PLACE "PLACE is a node, or a local volume as pvc/NAME or pv/NAME."
    {.name = "files list", .main = files_list_main, .cluster = true, .report = true,
     .arguments = "PLACE [PATH]",
     .summary = "List a directory, with the space that each entry uses",
     .details = PLACE " With a node, PATH is required.",
     .examples = "keelson files list pvc/data -n shop\n"
                 "keelson files list node1 /var/lib/app",
     .flags = CLI_FLAGS(CLI_NAMESPACE)},
    {.name = "files copy", .main = files_copy_main, .cluster = true,
     .arguments = "PLACE PATH FILE",
     .summary = "Save a file, or a directory as a tar archive",
     .details = PLACE,
     .dash = CLI_STDOUT("FILE"),
     .examples = "keelson files copy pvc/data /config.json config.json",
     .flags = CLI_FLAGS(CLI_NAMESPACE)},
    {.name = "files remove", .main = files_remove_main, .cluster = true,
     .arguments = "PLACE PATH",
     .summary = "Remove a file or an empty directory",
     .details = PLACE,
     .examples = "keelson files remove pvc/data /cache --contents",
     .flags = CLI_FLAGS(
         {FLAG_RECURSIVE, NULL, "A directory with all that is in it"},
         {FLAG_CONTENTS, NULL, "All that is in a directory, but not the directory"},
         CLI_NAMESPACE, CLI_YES)},

    {.name = "pcap", .main = pcap_main, .cluster = true,
     .arguments = "NODE FILE",
     .summary = "Capture a node's packets for tcpdump or Wireshark",
     .dash = CLI_STDOUT("FILE"),
     .examples = "keelson pcap node1 dns.pcap --port 53\n"
                 "keelson pcap node1 - --duration 10s | tcpdump -nr -",
     .manual = "operate/node-tools.md#capture-packets",
     .flags = CLI_FLAGS(
         {FLAG_INTERFACE, "NAME", "Only on this interface (default: all)"},
         {FLAG_HOST, "ADDRESS", "Only from or to this IP address"},
         {FLAG_PORT, "PORT", "Only from or to this TCP, UDP or SCTP port"},
         {FLAG_DURATION, "DURATION", "End after this time (default 30s; at most 1h)"},
         {FLAG_MAX_SIZE, "QUANTITY", "End at this file size (default 16Mi; at most 64Mi)"},
         {FLAG_PACKET_SIZE, "BYTES", "Keep only so much of each packet (default: all)"})},

    {.name = "rescue", .summary = "Repair a node that the API does not reach",
     .details = "These commands use the node's rescue port. ADDRESS is HOST[:PORT].",
     .manual = "reference/rescue-port.md"},
    {.name = "rescue config", .main = rescue_config_main, .cluster = true,
     .arguments = "ADDRESS FILE",
     .summary = "Replace the node's keelson.yaml",
     .dash = CLI_STDIN("With --yes, FILE"),
     .examples = "keelson rescue config 192.0.2.10 node1.yaml",
     .manual = "reference/rescue-port.md",
     .flags = CLI_FLAGS(PIN_FLAG, CLI_YES)},
    {.name = "rescue revert", .main = rescue_revert_main, .cluster = true,
     .arguments = "ADDRESS",
     .summary = "Drop the configuration received through the API",
     .examples = "keelson rescue revert 192.0.2.10",
     .manual = "reference/rescue-port.md",
     .flags = CLI_FLAGS(PIN_FLAG, CLI_YES)},
    {.name = "rescue unlock", .main = rescue_unlock_main, .cluster = true,
     .arguments = "ADDRESS FILE", .required = "--pin sha256//BASE64",
     .summary = "Unlock a node whose TPM is cleared or gone",
     .details = "FILE has the recovery passphrase.",
     .dash = CLI_STDIN("FILE"),
     .examples = "keelson rescue unlock 192.0.2.10 recovery-passphrase.txt --pin \"$PIN\"",
     .manual = "security/encryption-at-rest.md#if-the-tpm-is-missing-or-cleared",
     .flags = CLI_FLAGS(PIN_FLAG, {FLAG_YES, NULL, NULL})},
    {0},
};
/* clang-format on */
