/* What the `node` process reads about its machine, for the Node object. */
#ifndef INIT_NODE_FACTS_H
#define INIT_NODE_FACTS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/utsname.h>

enum { NODE_FACTS_ID_BYTES = 64 };

struct node_facts {
    struct utsname system;
    char boot_id[NODE_FACTS_ID_BYTES];
    int64_t cpu_milli, memory_bytes, storage_bytes;
    int data_fd; /* the path to it may be closed to this role's user */
    /* Set by the caller: */
    char machine_id[NODE_FACTS_ID_BYTES];
    bool ran_before;
};

/* What cannot be read stays as it is. data_fd is kept. */
void node_facts_read(struct node_facts *f, int data_fd);
void node_facts_read_id(const char *path, char id[NODE_FACTS_ID_BYTES]);

#endif
