/* The program: a role when init started it, init when it is process 1, else its command line. */
#include <stdio.h>
#include <string.h>
#include <sys/auxv.h>

#include "lib/base/sanitizer.h"
#include "lib/base/str.h"
#include "lib/base/version.h"
#include "cmd/cli/args.h"
#include "cmd/cli/cli.h"
#include "cmd/cli/commands.h"
#include "cmd/cli/envtest.h"
#include "machine/init/kernel_entry.h"
#include "kernel-glue/abi/inherited.h"
#include "cmd/main/container_command.h"
#include "cmd/main/envtest_main.h"
#include "cmd/main/host.h"
#include "cmd/main/migrate_command.h"
#include "cmd/main/role_main.h"
#include "node/oci/cli.h"

#if SANITIZED
/* Looking for leaks needs ptrace, which roles have given up. */
const char *__asan_default_options(void);
const char *__asan_default_options(void)
{
    return "detect_leaks=0:abort_on_error=1";
}
#endif

static int version_main(int argc, char **argv)
{
    if (argc > 0)
        return args_error("unexpected argument '%s'", argv[0]);
    printf("keelson %s\n", keelson_version);
    return 0;
}

/* The others are in core/cli/commands.c. */
static const struct cli_command commands[] = {
    {"run", "", host_main, "--data DIR [FLAG...]",
     "Runs Kubernetes on this host, as one supervised process tree, until SIGTERM.\n"
     "Writes DIR/admin.kubeconfig for kubectl.\n"
     "  --data DIR                data directory; created if missing\n"
     "  --role ROLE               all (default), control or node; control does not need root\n"
     "  --config FILE             path of keelson.yaml; flags take precedence\n"
     "  --disable NAME[,...]      built-in parts and controllers to turn off, such as dns\n"
     "  --listen ADDR:PORT        API server address (default 127.0.0.1:6443: this host and its pods)\n"
     "  --peer-listen ADDR:PORT   address for other control plane nodes (default: none)\n"
     "  --etcd-listen ADDR:PORT   serve the etcd v3 API on this loopback address\n"
     "  --rescue-listen ADDR:PORT serve logs and accept a keelson.yaml here, without the API\n"
     "  --restore FILE            backup to restore if the data directory is empty\n"
     "  --tpm PATH                TPM device or swtpm socket that seals the encryption key\n"
     "                            (default /dev/tpmrm0, if present)\n"
     "To join an existing cluster:\n"
     "  --token ID.SECRET         bootstrap token\n"
     "  --join HOST:PORT[,...]    API servers to join (default: discovered by mDNS)\n"
     "  --ca-hash sha256:HEX      hash of the CA's public key (default: trust the token's signature)\n"
     "  --join-role ROLE          worker (default) or control-plane"},
    {"container", "start", container_start_main, "[FLAG...]",
     "In the container image: runs a cluster. It takes the flags of run, except for the data directory."},
    {"container", "wait", container_wait_main, "",
     "In the container image: waits until the cluster is ready and its kubeconfig is written."},
    {"migrate", "", migrate_main, "DISK | --node [FLAG...]",
     "Brings a disk or disk image of release 0.1.0 to this release, with its data.\n"
     "  --node                    in a privileged pod: migrate the pod's node, and restart it\n"
     "  --attempt ID              do not repeat a failed migration that had this ID\n"
     "  --from DIR                output of image/mkmigration (default: this program's directory)\n"
     "  --dry-run                 check everything, and write nothing"},
    {"envtest", "", envtest_command, "[--dir DIR]",
     "Prints a directory with etcd, kube-apiserver and kubectl for controller-runtime's envtest:\n"
     "export KUBEBUILDER_ASSETS=$(keelson envtest)\n"
     "  --dir DIR                 where to make these links (default: below ~/.cache/keelson)"},
    {"oci", "", oci_cli_main, "[OPTION...] COMMAND [ARGUMENT...]",
     "A runc-compatible OCI runtime; also selected by invoking this program as runc.\n"
     "keelson oci help lists its commands."},
    {"version", "", version_main, "", "Prints the version."},
    {0},
};

int main(int argc, char **argv)
{
    /* The kernel provides these at each exec, so no system call can block or be filtered. */
    str_hash_seed((const uint8_t *)getauxval(AT_RANDOM));
    int status = role_main(argc, argv);
    if (status >= 0)
        return status;
    kernel_entry_run(argc, argv);
    if ((status = envtest_main(argc, argv)) >= 0)
        return status;
    const bool runc = argc > 0 && (cstr_eq(argv[0], "runc") || str_ends(str_of(argv[0]), STR("/runc")));
    const char *verb = runc ? "oci" : argc > 1 ? argv[1] : "";
    inherited_reset(cstr_eq(verb, "run") ? INHERITED_NODE : cstr_eq(verb, "oci") ? INHERITED_OCI_RUNTIME : INHERITED_COMMAND);
    if (runc)
        return oci_cli_main(argc - 1, argv + 1);
    if (argc > 3 && strcmp(argv[1], "oci") == 0) /* a --help may be meant for a program in a container */
        return oci_cli_main(argc - 2, argv + 2);
    if (argc > 1 && strcmp(argv[1], "--version") == 0)
        return version_main(0, NULL);
    return cli_main(commands, argc - 1, argv + 1);
}
