/* The programs etcd and kube-apiserver of cmd/envtest/envtest.h. */
#ifndef MAIN_ENVTEST_MAIN_H
#define MAIN_ENVTEST_MAIN_H

/* The exit status, or -1 if argv[0] names neither. */
int envtest_main(int argc, char **argv);

#endif
