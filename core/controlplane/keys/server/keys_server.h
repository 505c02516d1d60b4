/*
 * The keys service. It holds the private keys of a control plane node, in a directory that no other
 * process can read, and uses them on request (keys_msg.h): the cluster CA and the peer CA, the
 * service account key (account_keys.h) and the keys that wrap those of the store (wrap_keys.h).
 *
 * An existing CA takes precedence over one in keelson.yaml; without either, one is generated. A
 * joining control plane node waits for the cluster's CAs instead (hand_over.h), then stops its
 * loop.
 *
 * It uses only role_env and the ports, so that a simulator can run it.
 */
#ifndef KEYS_SERVER_KEYS_SERVER_H
#define KEYS_SERVER_KEYS_SERVER_H

#include "lib/ipc/role_env.h"
#include "lib/port/tpm.h"

struct keys_server;

/* Loads or generates the keys, and serves from env's loop. Takes over tpm (zero: there is none),
 * also on failure. */
int keys_server_new(struct role_env *env, struct tpm tpm, struct keys_server **ret_server,
                    struct err *err) MUST_CHECK;
void keys_server_free(struct keys_server *k);

#endif
