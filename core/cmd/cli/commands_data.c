/* The table of commands: backups and volumes. See table.h. */
#include "cmd/cli/commands.h"

/* clang-format off */
#define BY_VOLUME "The claim may also be given by its volume, as pv/NAME."

static const struct cli_flag objects_flags[] = {
    {FLAG_FILE, "FILE", "A backup file"},
    {FLAG_FROM, "BACKUP", "The newest file of this Backup object"},
    {FLAG_NAMESPACE, "NAMESPACE", "Only the objects of this namespace"},
    {FLAG_CONFIG, "FILE", "Take the passphrase from this keelson.yaml, not from the terminal"},
    {FLAG_PASSPHRASE_FILE, "FILE", "Take the passphrase from this file"},
    {0},
};

static const struct cli_flag new_claim_flags[] = {
    {FLAG_NODE, "NODE", "Where a claim without a volume gets one (default: the only node)"},
    {FLAG_SIZE, "QUANTITY", "Create the claim with this size if it does not exist"},
    {FLAG_STORAGE_CLASS, "CLASS", "The class of that claim (default: the cluster's default)"},
    CLI_NAMESPACE,
    CLI_YES,
    {0},
};

const struct cli_command cli_data_commands[] = {
    {.name = "", .summary = "Back up and restore"},

    {.name = "backup", .main = backup_main, .cluster = true,
     .arguments = "FILE",
     .summary = "Download a backup of all API objects, or list backups",
     .details = "It is encrypted with backup.passphrase. For a file that is named like a subcommand, write ./list.",
     .dash = CLI_STDOUT("FILE"),
     .examples = "keelson backup cluster.backup\n"
                 "keelson backup cluster.backup --from daily",
     .manual = "recover/backups.md",
     .flags = CLI_FLAGS(
         {FLAG_PLAIN, NULL, "Unencrypted, and without the cluster's keys"},
         {FLAG_FROM, "BACKUP", "The newest file of this Backup object, not a new backup"})},
    {.name = "backup list", .main = backup_list_main, .cluster = true, .report = true,
     .summary = "List the backups that the cluster keeps",
     .details = "It has a row for each file of each Backup object, with the nodes that hold a copy.",
     .examples = "keelson backup list"},

    {.name = "restore", .main = restore_main, .cluster = true,
     .arguments = "[FILE]", .required = "--in-place | --image IMAGE | --data DIR | --check",
     .summary = "Restore a backup, in place or as a new cluster",
     .details = "It verifies the backup first.",
     .examples = "keelson restore --in-place --from daily --dry-run\n"
                 "keelson restore cluster.backup --image keelson.img\n"
                 "keelson restore cluster.backup --check --config keelson.yaml",
     .manual = "recover/deleted.md#restore-in-place\n"
               "recover/lost-cluster.md#restore-by-command",
     .flags = CLI_FLAGS(
         {FLAG_IN_PLACE, NULL, "Replace the running cluster's objects, keeping nodes and volumes"},
         {FLAG_IMAGE, "IMAGE", "Put the backup into this disk image or ISO, which must not have booted"},
         {FLAG_DATA, "DIR", "Restore it in this data directory of a Linux host, as root, keeping "
                            "images and volumes"},
         {FLAG_CHECK, NULL, "Only verify it"},
         {FLAG_CONFIG, "FILE", "The node's keelson.yaml, with the backup's passphrase (default: "
                               "the image's or the service's)"},
         {FLAG_PASSPHRASE_FILE, "FILE", "The passphrase, if keelson.yaml lacks it; not with --data"},
         {FLAG_FROM, "BACKUP", "With --in-place: the newest file of this Backup object, instead of "
                               "FILE. With --rescue, also a file on the node's disk"},
         {FLAG_DRY_RUN, NULL, "With --in-place: show what would happen, and change nothing"},
         {FLAG_RESCUE, "ADDRESS", "With --in-place: use this node's rescue port, not the API"},
         {FLAG_PIN, "sha256//BASE64", "With --rescue: trust this key, from the node's screen, "
                                      "instead of the cluster's CA"},
         {FLAG_OLD_CA, NULL, "With --rescue: accept a backup from before a CA rotation"},
         {FLAG_ONLY_MEMBER, NULL, "With --rescue: confirm that there is no other member, if the "
                                  "store is too damaged to tell"},
         CLI_YES)},

    {.name = "objects", .summary = "List or restore single objects of a backup",
     .manual = "recover/deleted.md#restore-a-namespace"},
    {.name = "objects list", .main = objects_list_main, .cluster = true, .report = true,
     .required = "--file FILE | --from BACKUP",
     .summary = "List the objects in a backup",
     .examples = "keelson objects list --from daily -n shop",
     .shared = objects_flags},
    {.name = "objects restore", .main = objects_restore_main, .cluster = true,
     .arguments = "[RESOURCE...]", .required = "--file FILE | --from BACKUP",
     .summary = "Restore some objects into the running cluster",
     .details = "It restores each RESOURCE or RESOURCE/NAME with its dependents, or else the whole "
                "namespace.",
     .examples = "keelson objects restore --from daily -n shop\n"
                 "keelson objects restore --file cluster.backup -n shop deployment/web",
     .manual = "recover/deleted.md#restore-a-namespace\n"
               "recover/deleted.md#with-its-data",
     .flags = CLI_FLAGS(
         {FLAG_DRY_RUN, NULL, "Show what would happen, and change nothing"},
         {FLAG_OVERWRITE, NULL, "Replace existing objects that differ from the backup"},
         {FLAG_EMPTY_VOLUMES, NULL, "Restore a PersistentVolumeClaim without its data if its "
                                    "volume is gone"},
         {FLAG_VOLUMES_FROM, "BACKUP", "If a local volume is gone, restore its data from this Backup"},
         {FLAG_OTHER_CLUSTER, NULL, "Accept the backup of another cluster"}),
     .shared = objects_flags},

    {.name = "volume", .summary = "List, restore, export and import volumes"},
    {.name = "volume list", .main = volume_list_main, .cluster = true, .report = true,
     .summary = "List volumes, with their nodes and last backups",
     .details = "It lists the claims, the local volumes without one, and the deleted volumes that "
                "nodes still keep.",
     .examples = "keelson volume list\n"
                 "keelson volume ls -n shop -o json",
     .flags = CLI_FLAGS(
         {FLAG_NAMESPACE, "NAMESPACE", "Only this namespace (default: all, or the context's if you "
                                       "may not list all)"},
         {FLAG_ALL_NAMESPACES, NULL, "All namespaces, or fail"})},
    {.name = "volume points", .main = volume_points_main, .cluster = true, .report = true,
     .arguments = "CLAIM",
     .summary = "List the backups to which a claim can be restored",
     .details = "The claim may have been deleted.",
     .examples = "keelson volume points data -n shop",
     .manual = "recover/deleted.md#restore-a-volume",
     .flags = CLI_FLAGS(
         {FLAG_FROM, "BACKUP", "Only this Backup object (default: all that have spec.volumes)"},
         {FLAG_SOURCE_NODE, "NODE", "Read only this node's repository (default: those that had the claim)"},
         {FLAG_NODE, "NODE", "The node that reads it (default: the claim's, or that of its last backup)"},
         CLI_NAMESPACE)},
    {.name = "volume restore", .main = volume_restore_main, .cluster = true,
     .arguments = "[CLAIM]", .required = "--from BACKUP | --undo",
     .summary = "Replace a volume's files with those of a backup",
     .details = "It first shows what replaces what, and restores once no pod uses the volume.\n"
                "If the claim exists, --size must be its size, and a note says that --size, "
                "--storage-class and, if it has a volume, --node are ignored. An empty --source, "
                "--source-node, --node or --storage-class counts as omitted. Any other empty value "
                "is refused.",
     .examples = "keelson volume restore data -n shop --from daily\n"
                 "keelson volume restore --all --from daily --dry-run\n"
                 "keelson volume restore data -n shop --undo",
     .manual = "recover/deleted.md#restore-a-volume",
     .flags = CLI_FLAGS(
         {FLAG_FROM, "BACKUP", "The Backup object that has the data"},
         {FLAG_SNAPSHOT, "ID", "Exactly this backup, by at least 8 digits of the ID that volume "
                               "points lists"},
         {FLAG_TIME, "TIME", "The newest backup that is not later (default: the newest)"},
         {FLAG_PATH, "PATH", "Only this directory or file, relative to the volume's root"},
         {FLAG_SOURCE, "[NS/]CLAIM", "The claim that was backed up, if it is another one"},
         {FLAG_SOURCE_NODE, "NODE", "The node that backed it up (default: any that had the claim)"},
         {FLAG_ALL, NULL, "Instead of CLAIM: all claims that the Backup selects, or those of --namespace"},
         {FLAG_UNDO, NULL, "Bring back what the last restore has replaced, within a day. With "
                           "--all: for the claims of the last --all"},
         {FLAG_DRY_RUN, NULL, "Only show what would be replaced. The exit status is 1 if that cannot "
                              "be shown, or a claim would fail. It does not look for --path in the backup"}),
     .shared = new_claim_flags},
    {.name = "volume export", .main = volume_export_main, .cluster = true,
     .arguments = "CLAIM FILE",
     .summary = "Save a local volume as a tar archive",
     .details = BY_VOLUME,
     .dash = CLI_STDOUT("FILE"),
     .examples = "keelson volume export data data.tar -n shop --consistent",
     .manual = "storage/export.md\nstorage/copies.md",
     .flags = CLI_FLAGS(
         {FLAG_CONSISTENT, NULL, "Save the files of one moment; pauses the volume's pods briefly"},
         CLI_NAMESPACE)},
    {.name = "volume import", .main = volume_import_main, .cluster = true,
     .arguments = "CLAIM FILE",
     .summary = "Replace a volume's files with those of a tar archive",
     .details = "No pod may use the volume. " BY_VOLUME,
     .dash = CLI_STDIN("With --yes, FILE"),
     .examples = "keelson volume import data data.tar -n shop --size 10Gi",
     .manual = "storage/export.md\n"
               "recover/disks.md#copy-from-a-failing-disk",
     .flags = CLI_FLAGS(
         {FLAG_STRIP_COMPONENTS, "N", "Drop the first N directories of each path, not counting ./"},
         {FLAG_ALLOW_INCOMPLETE, NULL, "Accept an archive that lacks files which could not be read"}),
     .shared = new_claim_flags},
    {.name = "volume undelete", .main = volume_undelete_main, .cluster = true,
     .arguments = "DELETED-CLAIM",
     .summary = "Bring back a deleted volume, and create its claim",
     .details = "Its node must still keep it. " BY_VOLUME,
     .examples = "keelson volume undelete data -n shop",
     .manual = "storage/deleted-volumes.md",
     .flags = CLI_FLAGS(
         {FLAG_TO, "NAME", "The name of the new claim (default: the old one's)"},
         {FLAG_SIZE, "QUANTITY", "Its size (default: the old one's)"},
         CLI_NAMESPACE)},
    {.name = "volume purge", .main = volume_purge_main, .cluster = true,
     .arguments = "DELETED-CLAIM",
     .summary = "Remove the data of a deleted volume now",
     .details = BY_VOLUME,
     .examples = "keelson volume purge data -n shop",
     .manual = "storage/deleted-volumes.md",
     .flags = CLI_FLAGS(CLI_NAMESPACE, CLI_YES)},
    {.name = "volume promote", .main = volume_promote_main, .cluster = true,
     .arguments = "CLAIM", .required = "--node NODE",
     .summary = "Continue a waiting replicated volume from one copy",
     .details = "That copy may lack the last writes. If the node has not begun by the timeout, the "
                "request is withdrawn.",
     .examples = "keelson volume promote data -n shop --node node2",
     .manual = "storage/replicated-volumes.md#if-a-volume-waits",
     .flags = CLI_FLAGS(
         {FLAG_NODE, "NODE", "The node whose copy is kept; the other copy is overwritten"},
         {FLAG_TIMEOUT, "DURATION", "How long to wait (default 2m; 0: no limit)"},
         CLI_NAMESPACE, CLI_YES)},
    {0},
};
/* clang-format on */
