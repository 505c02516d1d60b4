/* The program: a role when init started it, init when it is process 1, else its command line. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "config/config.h"
#include "init/init.h"
#include "keelson_version.h"
#include "main/commands/args.h"
#include "main/commands/config_image.h"
#include "main/commands/image_cli.h"
#include "main/host.h"
#include "main/role_main.h"
#include "oci/cli.h"

#ifdef __SANITIZE_ADDRESS__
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
    puts("keelson " KEELSON_VERSION);
    return 0;
}

static int keys_main(int argc, char **argv)
{
    if (argc > 0)
        return args_error("unexpected argument '%s'", argv[0]);
    config_print_keys(stdout);
    return 0;
}

static int help_main(int argc, char **argv);

/* The manual's reference names the same flags; tests/golden/manual_test.py compares them. */
static const struct command {
    const char *word, *second; /* second: "" when one word is all */
    int (*main)(int argc, char **argv); /* without the words themselves */
    const char *arguments, *help;
} commands[] = {
    {"run", "", host_main, "--data DIR [FLAG...]",
     "Runs Kubernetes on this host, as one supervised process tree, until SIGTERM.\n"
     "Writes DIR/admin.kubeconfig for kubectl.\n"
     "  --data DIR                data directory; created if missing\n"
     "  --role ROLE               all (default), control or node; control does not need root\n"
     "  --config FILE             path of keelson.yaml; flags take precedence\n"
     "  --listen ADDR:PORT        API server address (default 127.0.0.1:6443)\n"
     "  --peer-listen ADDR:PORT   address for other control plane nodes (default: none)\n"
     "  --etcd-listen ADDR:PORT   serve the etcd v3 API on this loopback address\n"
     "  --restore FILE            backup to restore if the data directory is empty\n"
     "  --tpm PATH                TPM device or swtpm socket that seals the encryption key\n"
     "                            (default /dev/tpmrm0, if present)\n"
     "To join an existing cluster:\n"
     "  --token ID.SECRET         bootstrap token\n"
     "  --join HOST:PORT[,...]    API servers to join (default: discovered by mDNS)\n"
     "  --ca-hash sha256:HEX      hash of the CA's public key (default: trust the token's signature)\n"
     "  --join-role ROLE          worker (default) or control-plane"},
    {"config", "new", config_new_main, "--image IMAGE | --name NAME --out DIR [FLAG...]",
     "Generates a cluster CA, keelson.yaml for the first node, and admin.kubeconfig for kubectl.\n"
     "  --image IMAGE             write keelson.yaml into this disk image instead of a file\n"
     "  --out DIR                 output directory (with --image: the current directory, unless\n"
     "                            it already has an admin.kubeconfig)\n"
     "  --name NAME               node and cluster name (with --image: from DHCP or hardware)\n"
     "  --endpoint HOST:PORT      API server address for kubectl (default 127.0.0.1:6443)"},
    {"config", "put", config_put_main, "--image IMAGE FILE",
     "Validates a keelson.yaml and writes it into a disk image.\n"
     "  --image IMAGE             disk image, such as keelson.img; its ca, name and endpoint are\n"
     "                            kept unless FILE sets them or joins a cluster"},
    {"config", "keys", keys_main, "", "Prints every key of keelson.yaml with its description, default and former "
                                      "name."},
    {"image", "load", image_cli_main, "--kubeconfig FILE [--node NAME] ARCHIVE",
     "Imports an OCI or Docker image archive on the nodes, under the image name in the archive.\n"
     "  --kubeconfig FILE         kubeconfig of the cluster\n"
     "  --node NAME               import only on this node (default: all nodes)"},
    {"oci", "", oci_cli_main, "[OPTION...] COMMAND [ARGUMENT...]",
     "A runc-compatible OCI runtime; also selected by invoking this program as runc.\n"
     "keelson oci help lists its commands."},
    {"version", "", version_main, "", "Prints the version."},
    {"help", "", help_main, "[WORD...]", "Prints help for all commands, or for one."},
};
enum { COMMANDS = sizeof commands / sizeof commands[0] };

/* Is this command one of those that the words mean? No words mean all. */
static bool meant(const struct command *c, int argc, char **argv)
{
    return argc < 1 || (strcmp(c->word, argv[0]) == 0 && (argc < 2 || !c->second[0] || strcmp(c->second, argv[1]) == 0));
}

static void print_help(const struct command *c)
{
    printf("keelson %s%s%s%s%s\n", c->word, c->second[0] ? " " : "", c->second, c->arguments[0] ? " " : "", c->arguments);
    for (const char *p = c->help; *p;) {
        int n = (int)strcspn(p, "\n");
        printf("    %.*s\n", n, p);
        p += n + (p[n] != 0);
    }
}

static int help_main(int argc, char **argv)
{
    size_t found = 0;
    if (argc < 1)
        puts("keelson: a Kubernetes node as an appliance");
    for (size_t i = 0; i < COMMANDS; i++)
        if (meant(&commands[i], argc, argv)) {
            if (found++ || argc < 1)
                puts("");
            print_help(&commands[i]);
        }
    return found ? 0 : args_error("unknown command '%s'", argv[argc > 1]);
}

static int wants_second(const char *word)
{
    fprintf(stderr, "keelson: %s requires a subcommand:", word);
    for (size_t i = 0; i < COMMANDS; i++)
        if (strcmp(commands[i].word, word) == 0)
            fprintf(stderr, " %s", commands[i].second);
    fprintf(stderr, " (see keelson help %s)\n", word);
    return 2;
}

/* argv[0] is the first word. */
static int command_main(int argc, char **argv)
{
    const struct command *family = NULL;
    if (argc > 2 && strcmp(argv[0], "oci") == 0) /* a --help may be meant for a program in a container */
        return oci_cli_main(argc - 1, argv + 1);
    for (int i = 0; i < argc; i++) /* wherever it stands: who asks is told, and nothing is done */
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0)
            return help_main(i < 2 ? i : 2, argv);
    for (size_t i = 0; i < COMMANDS; i++) {
        const struct command *c = &commands[i];
        if (strcmp(c->word, argv[0]) != 0)
            continue;
        int words = c->second[0] ? 2 : 1;
        if (words == 1 || (argc > 1 && strcmp(c->second, argv[1]) == 0))
            return c->main(argc - words, argv + words);
        family = c;
    }
    return family ? wants_second(argv[0]) : args_error("unknown command '%s'", argv[0]);
}

int main(int argc, char **argv)
{
    int status = role_main(argc, argv);
    if (status >= 0)
        return status;
    if (getpid() == 1 && argc > 0 && strcmp(argv[0], "/init") == 0)
        init_main();
    if (argc > 0 && (cstr_eq(argv[0], "runc") || str_ends(str_of(argv[0]), STR("/runc"))))
        return oci_cli_main(argc - 1, argv + 1);
    if (argc < 2)
        return args_error("a command is required: run, config, image, oci, version or help");
    if (strcmp(argv[1], "--version") == 0)
        return version_main(0, NULL);
    return command_main(argc - 1, argv + 1);
}
