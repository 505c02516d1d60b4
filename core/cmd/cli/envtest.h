/* `keelson envtest`: makes the directory for KUBEBUILDER_ASSETS, and prints its path. */
#ifndef CLI_ENVTEST_H
#define CLI_ENVTEST_H

int envtest_command(int argc, char **argv);

#endif
