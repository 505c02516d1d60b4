/* The table of commands, with their help. */
#include "cmd/cli/commands.h"

#include "cmd/cli/args.h"
#include "cmd/cli/terminal.h"
#include "machine/config/config.h"

static int keys_main(int argc, char **argv)
{
    if (argc > 0)
        return args_error("unexpected argument '%s'", argv[0]);
    CLEANUP_BUF struct buf text;
    buf_init(&text, CONFIG_FILE_MOST);
    config_describe_keys(&text);
    struct err err = {0};
    printf("%s", buf_cstr(&text));
    return terminal_exit_status(text.failed ? err_set(&err, E_NOMEM, "out of memory") : 0, &err);
}

/* The lines of help stay as they are printed. */
/* clang-format off */
const char cli_cluster_flags_help[] =
    "Commands that talk to a cluster find it as kubectl does, and take these flags:\n"
    "    --kubeconfig FILE         default: the files in $KUBECONFIG, or ~/.kube/config\n"
    "    --context NAME            default: the current context\n"
    "    --cluster NAME            in place of the context's cluster\n"
    "    --user NAME               in place of the context's user\n"
    "    --server URL              in place of the cluster's server; also -s\n"
    "    --certificate-authority FILE  in place of the cluster's CA\n"
    "    --tls-server-name NAME    the name that the server's certificate must have\n"
    "    --insecure-skip-tls-verify  do not verify the server\n"
    "    --token TOKEN             a bearer token\n"
    "    --as USER                 impersonate this user\n"
    "    --request-timeout DURATION  limit for one request (default 30s; 0: none)\n";

const struct cli_command cli_commands[] = {
    {"health", "", health_main, "[FLAG...]",
     "Shows members and quorum, nodes, versions, failed processes and rollouts.\n"
     "Exit status: 0 healthy, 1 problems, 3 unknown because the API cannot be read.\n"
     "  --wait                    wait until the cluster is healthy\n"
     "  --timeout DURATION        how long to wait (default 10m; 0: no limit)"},
    {"acknowledge", "", acknowledge_main, "NODE [ID] [FLAG...]",
     "Dismisses a node's finding, such as a disk warning or a kernel panic; without ID, all."},
    {"ui", "", ui_main, "[FLAG...]",
     "Prints a single-use link that logs you in to the web console.\n"
     "  --namespace NAME          the namespace to show (default: the context's); also -n\n"
     "  --export-ca FILE          also write the cluster's CA, for the browser to trust"},
    {"dev", "up", dev_up_main, "[NAME] [FLAG...]",
     "Creates or starts a disposable cluster on this Linux host, and selects it in the kubeconfig.\n"
     "It needs no root. A stopped cluster keeps its data, and the flags that are not given again.\n"
     "  --nodes N                 a control plane node and N-1 workers (default 1; at most 16)\n"
     "  --publish PORT[,...]      forward these ports of 127.0.0.1 to the first node; also -p\n"
     "                            PORT is [HOST-PORT:]CLUSTER-PORT[/udp]\n"
     "  --host-port PORT[,...]    let nodes and pods reach these ports of the host's 127.0.0.1\n"
     "  --mount DIR[:PATH]        show this directory on each node, for hostPath volumes\n"
     "  --kubeconfig FILE         add the context here (default: $KUBECONFIG or ~/.kube/config)\n"
     "  --timeout DURATION        how long to wait for the nodes (default 2m; 0: no limit)"},
    {"dev", "stop", dev_stop_main, "[NAME]",
     "Stops such a cluster, and keeps its data."},
    {"dev", "down", dev_down_main, "[NAME]",
     "Deletes such a cluster, with its data and its kubeconfig context."},
    {"dev", "list", dev_list_main, "",
     "Lists your clusters on this host."},
    {"token", "create", token_create_main, "[TOKEN] [FLAG...]",
     "Creates a bootstrap token, random unless given, and prints a keelson.yaml that joins.\n"
     "  --role ROLE               worker (default) or control-plane\n"
     "  --out FILE                write keelson.yaml to this file\n"
     "  --image IMAGE             write keelson.yaml into this disk image\n"
     "  --config FILE             begin with the keys of this keelson.yaml\n"
     "  --name NAME               node name (default: from DHCP or hardware)\n"
     "  --endpoint HOST:PORT,...  API servers to join (default: those of the cluster)\n"
     "  --ttl DURATION            lifetime of the token (default 24h; 0: no limit)\n"
     "  --description TEXT        shown by token list"},
    {"token", "list", token_list_main, "",
     "Lists the bootstrap tokens, without their secrets."},
    {"token", "delete", token_delete_main, "ID",
     "Deletes a bootstrap token."},
    {"access", "issue", access_issue_main, "USER [FLAG...]",
     "Generates a key, has the cluster certify it, and writes USER.kubeconfig.\n"
     "  --admin                   an administrator, in the group keelson:admins\n"
     "  --group GROUP             a member of this group\n"
     "  --ttl DURATION            lifetime (default and maximum 8760h; with --admin up to 87600h)\n"
     "  --out FILE                write to this file; - is standard output\n"
     "  --timeout DURATION        how long to wait for approval (default 10m; 0: no limit)"},
    {"access", "renew", access_renew_main, "[FLAG...]",
     "Replaces the key, the certificate and the CA bundle in the current kubeconfig.\n"
     "  --ttl DURATION            lifetime (default: that of the current certificate)\n"
     "  --timeout DURATION        how long to wait for approval (default 10m; 0: no limit)"},
    {"access", "list", access_list_main, "",
     "Lists the certificates that were issued to users, and the revocations."},
    {"access", "revoke", access_revoke_main, "USER [FLAG...]",
     "Revokes all certificates of a user, or of a node as system:node:NAME.\n"
     "  --key KEY                 only those for this key, as access list or access renew shows it\n"
     "  --reason TEXT             shown by access list\n"
     "  --force                   even if that revokes the kubeconfig in use\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"access", "prepare-recovery", access_prepare_recovery_main, "[FLAG...]",
     "Writes recovery.pub, which makes a control plane node issue a certificate when it boots.\n"
     "  --key FILE                the private key, generated if missing (default recovery.key)\n"
     "  --image IMAGE             put recovery.pub into this disk or disk image"},
    {"access", "recover", access_recover_main, "[FLAG...]",
     "Fetches that certificate from the node, and writes recovery.kubeconfig.\n"
     "  --key FILE                the private key (default recovery.key)\n"
     "  --ca-fingerprint TEXT     trust the CA that the node's console shows\n"
     "  --out FILE                write to this file; - is standard output\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"logs", "", logs_main, "NODE [PROCESS...] [FLAG...]",
     "Prints a node's log: all of it, or that of up to four processes or of kernel.\n"
     "  --follow                  keep printing new lines; also -f\n"
     "  --previous                of the previous boot; also -p\n"
     "  --tail N                  only the last N lines\n"
     "  --since DURATION          only lines newer than this, such as 10m\n"
     "  --grep PATTERN            only lines that match this regular expression\n"
     "  --rescue                  NODE is an address: use the node's rescue port\n"
     "  --pin sha256//BASE64      trust this key, from the console of a node that never joined"},
    {"support-bundle", "", support_bundle_main, "[NODE] [FLAG...]",
     "Saves the support bundle of a node, or of each node, as NODE-support.tar.gz.\n"
     "  --out FILE                write to this file; - is standard output\n"
     "  --rescue                  NODE is an address: use the node's rescue port\n"
     "  --pin sha256//BASE64      trust this key, from the console of a node that never joined"},
    {"rescue", "config", rescue_config_main, "ADDRESS FILE [FLAG...]",
     "Replaces the keelson.yaml of a node that the API does not reach, at its rescue port.\n"
     "  --pin sha256//BASE64      trust this key, from the console of a node that never joined\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"rescue", "revert", rescue_revert_main, "ADDRESS [FLAG...]",
     "Drops the configuration that such a node received through the API.\n"
     "  --pin sha256//BASE64      trust this key, from the console of a node that never joined\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"rescue", "unlock", rescue_unlock_main, "ADDRESS FILE --pin sha256//BASE64",
     "Unlocks a node whose TPM is cleared or gone, with the recovery passphrase in FILE.\n"
     "  --pin sha256//BASE64      the node's key, from its console"},
    {"firewall", "confirm", firewall_confirm_main, "[FLAG...]",
     "Confirms a firewall change on each node, which reverts it otherwise.\n"
     "  --timeout DURATION        how long to wait for the rollout (default: no limit)"},
    {"reboot", "", reboot_main, "NODE [FLAG...]",
     "Reboots an appliance, and waits until it is Ready again.\n"
     "  --force                   give pods only 30 seconds; also hurries an earlier request\n"
     "  --no-wait                 return once the request is accepted\n"
     "  --timeout DURATION        how long to wait (default 1h; 0: no limit)\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"shutdown", "", shutdown_main, "NODE|--all [FLAG...]",
     "Powers an appliance off, once its pods have terminated.\n"
     "  --all                     every appliance; pods start again with their machines\n"
     "  --deadline DURATION       with --all: until all are off (default 5m; 1m to 1h)\n"
     "  --force                   give pods only 30 seconds; also hurries an earlier request\n"
     "  --no-wait                 return once the request is accepted\n"
     "  --timeout DURATION        how long to wait (default 1h; 0: no limit)\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"reset", "", reset_main, "NODE [FLAG...]",
     "Removes an appliance from the cluster and erases its state and local volumes.\n"
     "  --force                   despite the maintenance lock, and even if the cluster loses quorum\n"
     "                            or its last control plane node\n"
     "  --erase-volumes NAME,...  also the last current copy of these replicated volumes\n"
     "  --keep-configuration      keep its keelson.yaml, so that it joins again\n"
     "  --no-wait                 return once the request is accepted\n"
     "  --timeout DURATION        how long to wait (default 1h; 0: no limit)\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"upgrade", "check", upgrade_check_main, "",
     "Lists the objects that an upgrade to this program's release may affect.\n"
     "Exit status 0 also if it finds some, and 1 if the search is incomplete."},
    {"upgrade", "start", upgrade_start_main, "RELEASE... [FLAG...]",
     "Upgrades the appliances. RELEASE is an image in a registry, or a file for each architecture.\n"
     "  --version VERSION         version of the image, if its tag is not one\n"
     "  --selector LABELS         only the nodes with these labels; also -l\n"
     "  --max-unavailable N       workers at a time, or a percentage (default 1)\n"
     "  --trial DURATION          time that a node has to become healthy\n"
     "  --drain-timeout DURATION  reboot a node after this time even if pods remain\n"
     "  --skip-drain              reboot without evicting pods\n"
     "  --allow-quorum-loss       accept API outages with two control plane nodes\n"
     "  --allow-module-loss       accept a release that lacks kernel modules in use\n"
     "  --backup MODE             the backup taken first: Auto (default), Encrypted or None\n"
     "  --no-wait                 return once the request is accepted\n"
     "  --timeout DURATION        how long to wait (default: no limit)\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"upgrade", "status", upgrade_status_main, "[NAME] [FLAG...]",
     "Shows the current or the last upgrade. Exit status 1 if it has failed.\n"
     "  --wait                    follow it until it ends\n"
     "  --timeout DURATION        how long to wait (default: no limit)"},
    {"upgrade", "pause", upgrade_pause_main, "[NAME]",
     "Starts no further node."},
    {"upgrade", "resume", upgrade_resume_main, "[NAME]",
     "Continues a paused upgrade."},
    {"upgrade", "cancel", upgrade_cancel_main, "[NAME] [FLAG...]",
     "Deletes an upgrade that has not ended. Upgraded nodes keep the release.\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"upgrade", "rollback", upgrade_rollback_main, "[VERSION] [FLAG...]",
     "Returns the appliances to the release in their other boot slot. It ends a paused upgrade,\n"
     "and takes the flags of upgrade start."},
    {"backup", "", backup_main, "FILE [FLAG...]",
     "Downloads a backup of all API objects, encrypted with backup.passphrase.\n"
     "  --plain                   unencrypted, and without the cluster's keys\n"
     "  --from NAME               the newest file of this Backup object, not a new backup"},
    {"restore", "", restore_main, "FILE --in-place | --image IMAGE | --data DIR | --check [FLAG...]",
     "Verifies a backup, and restores it into the running cluster or as a new one.\n"
     "  --in-place                replace the running cluster's objects, keeping nodes and volumes\n"
     "  --from NAME               with --in-place: the newest file of this Backup object, not FILE\n"
     "  --dry-run                 with --in-place: show what happens to volumes, and change nothing\n"
     "  --rescue ADDRESS          with --in-place: use this node's rescue port, not the API\n"
     "  --pin PIN                 with --rescue: the pin on the node's console, in place of the CA\n"
     "  --old-ca                  with --rescue: accept a backup from before a CA rotation\n"
     "  --only-member             with --rescue: there are no other members, if the store cannot tell\n"
     "  --image IMAGE             put it into this disk image or ISO\n"
     "  --data DIR                restore it on this Linux host, keeping images and volumes\n"
     "  --check                   only verify it\n"
     "  --config FILE             the node's keelson.yaml (default: the image's or the service's)\n"
     "  --passphrase-file FILE    the backup's passphrase, if keelson.yaml lacks it; - is stdin\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"objects", "list", objects_list_main, "--file FILE | --from NAME [FLAG...]",
     "Lists the objects in a backup.\n"
     "  --file FILE               a backup file\n"
     "  --from NAME               the newest file of this Backup object\n"
     "  --namespace NAME          only those of this namespace; also -n\n"
     "  --config FILE             take the passphrase from this keelson.yaml, not the terminal\n"
     "  --passphrase-file FILE    take it from this file; - is standard input"},
    {"objects", "restore", objects_restore_main,
     "--file FILE | --from NAME [RESOURCE[/NAME]...] [FLAG...]",
     "Restores objects and their dependents, or a whole namespace, into the running cluster.\n"
     "It takes the flags of objects list.\n"
     "  --dry-run                 show what would happen, and change nothing\n"
     "  --overwrite               replace existing objects that differ from the backup\n"
     "  --empty-volumes           restore a claim even if its volume is gone, without the data\n"
     "  --volumes-from BACKUP     if a local volume is gone, restore its data from this Backup\n"
     "  --other-cluster           accept the backup of another cluster"},
    {"config", "new", config_new_main, "--image IMAGE | --name NAME --out DIR [FLAG...]",
     "Generates a cluster CA, keelson.yaml for the first node, admin.kubeconfig for kubectl, and\n"
     "recovery-passphrase.txt.\n"
     "  --image IMAGE             write keelson.yaml into this disk image instead of a file\n"
     "  --out DIR                 output directory (with --image: the current directory, unless\n"
     "                            it already has an admin.kubeconfig)\n"
     "  --name NAME               node and cluster name (with --image: from DHCP or hardware)\n"
     "  --release-key FILE        private or public key whose releases the node installs (default:\n"
     "                            release-key.pem in DIR or the current directory, or a new one)\n"
     "  --endpoint HOST:PORT      API server address for kubectl (default 127.0.0.1:6443)"},
    {"config", "put", config_put_main, "--image IMAGE FILE",
     "Validates a keelson.yaml and writes it into a disk image.\n"
     "  --image IMAGE             disk image, such as keelson.img; its ca, name, endpoint, releases\n"
     "                            and encryption are kept unless FILE sets them or joins a cluster"},
    {"config", "validate", config_validate_main, "FILE...",
     "Validates each keelson.yaml as a node does. - is standard input."},
    {"config", "keys", keys_main, "",
     "Prints every key of keelson.yaml with its description, default and former "
     "name."},
    {"image", "load", image_load_main, "ARCHIVE [FLAG...]",
     "Imports an OCI or Docker image archive on the nodes, under the image name in the archive.\n"
     "  --node NAME               import only on this node (default: all nodes)"},
    {"image", "list", image_list_main, "NODE",
     "Lists a node's images, the largest first."},
    {"image", "remove", image_remove_main, "NODE IMAGE",
     "Removes an image that no container uses, by its name or ID, with all its names."},
    {"disk", "usage", disk_usage_main, "NODE",
     "Shows what uses a node's disks: volumes, hostPaths, images, pods and logs."},
    {"files", "list", files_list_main, "NODE PATH | pvc/NAME [PATH] [FLAG...]",
     "Lists a directory of a hostPath or a local volume, with the space that each entry uses.\n"
     "  --namespace NAME          of the claim (default: the context's); also -n"},
    {"files", "copy", files_copy_main, "NODE PATH FILE | pvc/NAME PATH FILE [FLAG...]",
     "Saves such a file, or a directory as a tar archive. FILE - is standard output.\n"
     "  --namespace NAME          of the claim (default: the context's); also -n"},
    {"files", "remove", files_remove_main, "NODE PATH | pvc/NAME PATH [FLAG...]",
     "Removes such a file, or an empty directory.\n"
     "  --recursive               a directory with all that is in it; also -r\n"
     "  --contents                all that is in a directory, but not the directory\n"
     "  --namespace NAME          of the claim (default: the context's); also -n\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"volume", "points", volume_points_main, "CLAIM [FLAG...]",
     "Lists the backups to which a claim can be restored, also if it is deleted.\n"
     "  --from BACKUP             only this Backup object (default: all that have volumes)\n"
     "  --source-node NAME        read this node's repository (default: those that had the claim)\n"
     "  --node NAME               the node that reads it (default: the claim's, or its last one)\n"
     "  --namespace NAME          of the claim (default: the context's); also -n"},
    {"volume", "restore", volume_restore_main, "CLAIM | --all --from BACKUP | --undo [FLAG...]",
     "Replaces the files of a local volume with those of a volume backup, once no pod uses it.\n"
     "It first shows what replaces what.\n"
     "  --from BACKUP             the Backup object that has the data\n"
     "  --snapshot ID             exactly this backup, as keelson volume points lists it\n"
     "  --time TIME               the newest backup that is not later (default: the newest)\n"
     "  --path PATH               only this directory or file, relative to the volume's root\n"
     "  --source [NS/]CLAIM       the claim that was backed up, if it is another one\n"
     "  --source-node NAME        the node that backed it up (default: any that had the claim)\n"
     "  --all                     all claims that the Backup selects, or those of --namespace\n"
     "  --undo                    bring back what the last restore has replaced, within a day;\n"
     "                            with --all, for the claims of the last --all\n"
     "  --dry-run                 only show what would be replaced\n"
     "  --node NAME               where a claim without a volume gets one (default: the only node)\n"
     "  --size QUANTITY           create the claim with this size if it does not exist\n"
     "  --storage-class NAME      of that claim (default: the cluster's default)\n"
     "  --namespace NAME          of the claim (default: the context's); also -n\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"volume", "export", volume_export_main, "CLAIM FILE [FLAG...]",
     "Saves a local volume as a tar archive. FILE - is standard output.\n"
     "  --consistent              save the files of one moment; pauses the volume's pods briefly\n"
     "  --namespace NAME          of the claim (default: the context's); also -n"},
    {"volume", "import", volume_import_main, "CLAIM FILE [FLAG...]",
     "Replaces the files of a local volume that no pod uses with those of a tar archive.\n"
     "  --node NAME               where a claim without a volume gets one (default: the only node)\n"
     "  --size QUANTITY           create the claim with this size if it does not exist\n"
     "  --allow-incomplete        also if some files could not be read when it was exported\n"
     "  --storage-class NAME      of that claim (default: the cluster's default)\n"
     "  --strip-components N      drop the first N directories of each path, not counting ./\n"
     "  --namespace NAME          of the claim (default: the context's); also -n\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"volume", "undelete", volume_undelete_main, "CLAIM [FLAG...]",
     "Brings back a deleted local volume that its node still keeps, and creates its claim.\n"
     "  --to NAME                 name of that claim (default: the old one's)\n"
     "  --size QUANTITY           its size (default: the old one's)\n"
     "  --namespace NAME          of the claim (default: the context's); also -n"},
    {"volume", "purge", volume_purge_main, "CLAIM [FLAG...]",
     "Removes the data of a deleted local volume now.\n"
     "  --namespace NAME          of the claim (default: the context's); also -n\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"volume", "promote", volume_promote_main, "CLAIM --node NODE [FLAG...]",
     "Continues a waiting replicated volume from one node's copy, which may lack the last writes.\n"
     "  --node NAME               the node whose copy is kept; the other copy is overwritten\n"
     "  --timeout DURATION        how long to wait (default 2m; 0: no limit)\n"
     "  --namespace NAME          of the claim (default: the context's); also -n\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {"pcap", "", pcap_main, "NODE FILE [FLAG...]",
     "Captures a node's packets for tcpdump or Wireshark. FILE - is standard output.\n"
     "  --interface NAME          only on this interface (default: all)\n"
     "  --host ADDRESS            only from or to this IP address\n"
     "  --port PORT               only from or to this TCP, UDP or SCTP port\n"
     "  --duration DURATION       end after this time (default 30s; at most 1h)\n"
     "  --max-size QUANTITY       end at this size of the file (default 16Mi; at most 64Mi)\n"
     "  --packet-size BYTES       keep only so much of each packet (default: all)"},
    {"uninstall", "", uninstall_main, "[FLAG...]",
     "Removes Keelson from this Linux host: service, pods, mounts, cgroups and network.\n"
     "  --delete-data             also delete the cluster's state, images and local volumes\n"
     "  --erase-volumes NAME,...  and this host's copies of these replicated volumes\n"
     "  --data DIR                data directory (default: the service's, or /var/lib/keelson)\n"
     "  --yes                     do not ask for confirmation; also -y"},
    {0},
};
/* clang-format on */
