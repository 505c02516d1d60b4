/*
 * The HTTP client of a process, configured for this node: /etc/hosts, DNS, the proxy, and the
 * machine's CA bundle with the extra certificates.
 *
 * Its settings are one JSON object, so that a role can hand them to a child:
 *
 *   http_proxy, https_proxy, ca   as in `outbound` of keelson.yaml, else from the environment
 *   no_proxy                      comma-separated, with the cluster's own names and CIDRs
 *   dns, search                   what the supervisor knows: ["IP:PORT"], and domains
 *   resolv_conf                   true: /etc/resolv.conf takes precedence if it can be read
 */
#ifndef LINK_OUTBOUND_CLIENT_H
#define LINK_OUTBOUND_CLIENT_H

#include "lib/ipc/role_env.h"
#include "lib/net/http/url_client.h"

enum { OUTBOUND_SETTINGS_BYTES = 512 * 1024 };

/* For the supervisor on a host: the proxy variables as the file ROLE_SOCKET_PROXY_ENV, or -1 if
 * none is set. An invalid proxy URL is logged and left out, as Go programs ignore it too. */
int outbound_environment(char *(*get)(const char *name), int *ret_fd, struct err *err) MUST_CHECK;

/* Appends the role's current settings. They contain passwords. */
int outbound_settings(const struct role_env *env, struct buf *out, struct err *err) MUST_CHECK;

/* Only the name lookup, for a role that connects to a host without HTTP. */
struct resolve_source outbound_names(struct role_env *env);

struct outbound_client;

/* Opens the files for each use, and follows env->start.net. */
int outbound_client_of_role(struct role_env *env, struct outbound_client **ret_client,
                            struct err *err) MUST_CHECK;
/* For a short-lived process that is about to lose the file system: opens the files now. */
int outbound_client_of_child(struct loop *loop, struct net net, struct str settings,
                             struct outbound_client **ret_client, struct err *err) MUST_CHECK;
void outbound_client_free(struct outbound_client *c); /* accepts NULL */
struct url_client *outbound_client_urls(const struct outbound_client *c);

#endif
