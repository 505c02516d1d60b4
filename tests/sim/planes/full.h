/*
 * A small full cluster, which some seeds add.
 *
 *   full_cluster.c    CRDs, policies, a webhook that is down, and the requests they must reject
 *   full_objects.c    large Secrets and custom resources, and their writers
 *   full_informer.c   protobuf informers of the Secrets
 */
#ifndef TESTS_SIM_PLANES_FULL_H
#define TESTS_SIM_PLANES_FULL_H

#include "planes.h"

#define SECRETS_API        "/api/v1/namespaces/full/secrets"
#define SECRET_KEYS        "/core/secrets/full/"
#define WIDGETS_API(group) "/apis/g" group ".example.com/v1/namespaces/full/widgets"

enum { CRDS = 3, SECRETS = 4, LARGE_OBJECTS = SECRETS + CRDS, INFORMERS = 2 };
enum { CRD_FIELDS = 300, FULL_BUFFER_BYTES = 32 << 20 };

/* The only writer of the object "large<number>". A version determines all of its content. */
struct writer {
    struct session session;
    int number; /* the first SECRETS write Secrets */
    enum { WRITER_APPLIES, WRITER_DELETES, WRITER_READS } action;
    unsigned applies;
    int sent, acknowledged; /* versions from 1 to 63; 0: deleted */
    uint64_t uncertain;     /* a bit for each version whose write had an unknown outcome */
    int64_t revision;       /* the highest that a response had */
};

struct informer {
    struct session session;
    struct client_call *call;
    struct buf received;
    int status;
    bool synced;                          /* it watches; otherwise it lists */
    char next_page[PATH];                 /* the continue token */
    int64_t revision, revisions[SECRETS]; /* 0: no such Secret */
};

struct full_cluster {
    struct session admin, prober;
    size_t step, step_limit, probe;
    unsigned rejected[PLANES]; /* a bit for each probe that was rejected while ending */
    bool ending;               /* no more writes or voluntary relists */
    struct writer writers[LARGE_OBJECTS];
    struct informer informers[INFORMERS];
    unsigned writes, lists, events, rejections;
};

/* False: the session is busy, or no plane serves. It sometimes moves to another plane. */
bool full_connect(struct session *s);

/* The checks return NULL, or what is not yet as it must be at the end. */
void writer_init(struct writer *writer, struct world *w, int number);
void writer_act(struct writer *writer);
const char *writer_check_end(struct writer *writer);
struct str large_content(struct arena *a, int number, int version);

void informer_init(struct informer *informer, struct world *w);
void informer_act(struct informer *informer);
const char *informer_check_end(const struct informer *informer);

#endif
