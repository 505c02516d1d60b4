/* A cluster that ages, on the machines of world.h. See aging_sim.c. */
#ifndef TESTS_SIM_AGING_AGING_H
#define TESTS_SIM_AGING_AGING_H

#include "tests/sim/world/api.h"

#define HOUR_S 3600ll
#define DAY_S  (24 * HOUR_S)
#define YEAR_S (365 * DAY_S)

#define DATA_DIR "/var/lib/keelson"

enum { PLANES = 3, WORKERS = 2, MACHINES = PLANES + WORKERS };
enum { NAME_BYTES = 64, TOKEN_BYTES = 2048 };

struct machine {
    int host;
    unsigned incarnation; /* rises when it is replaced */
    char name[NAME_BYTES];
    bool on;
    int64_t resumed_s;      /* its last start, or the last skip; it must show its health since */
    int64_t client_until_s; /* of a worker's certificate */
    int64_t key_made_s;     /* of a store key; 0: unknown */
    int64_t off_until_s;
};

extern struct machine machines[MACHINES];

/* ---- machine.c ---- */
void machines_init(const char *program);
void machine_install(struct machine *m, const char *token); /* NULL: it creates the cluster */
void machine_power(struct machine *m, bool on);
struct machine *any_plane(void); /* that is on */
int64_t now_s(void);             /* the true time */
void skip(int64_t seconds);

/* ---- admin.c ---- */
void admin_renew_kubeconfig(const struct machine *plane); /* if it has none, or an old one */
struct response admin_get(const struct machine *plane, const char *path);
/* Fails unless the status is 2xx. */
const struct json *admin_do(const struct machine *plane, const char *method, const char *path,
                            const char *body);
/* The status of a GET with a bearer token, on a new connection. */
int bearer_get(const struct machine *plane, const char *token, const char *path);
double plane_metric(const struct machine *plane, const char *name); /* -1: there is none */
bool plane_leads(const struct machine *plane);

/* ---- front_proxy.c ---- */
void front_proxy_start(void);
const char *front_proxy_is_healthy(const struct machine *plane); /* NULL, or why not */

/* ---- tokens.c ---- */
void tokens_issue_long_lived(void);
void tokens_issue_secret(void);
void tokens_delete_secret(void);
void tokens_rotate(bool revoke);
void tokens_check_at_lagging_member(void);
void tokens_before_removal(const struct machine *plane);
void tokens_after_removal(const struct machine *plane);
void tokens_clock_was_ahead(int64_t by_s);
size_t tokens_check(void); /* returns the number of keys */

#endif
