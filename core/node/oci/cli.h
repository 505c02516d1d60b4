/* `keelson oci`, and the program under the name runc: an OCI runtime with runc's command line. */
#ifndef OCI_CLI_H
#define OCI_CLI_H

/* argv[0] is the first option or the command. Returns the exit status. */
int oci_cli_main(int argc, char **argv);

#endif
