/*
 * The settings with which this machine can replace a node of a backup. They come from the node's
 * NodeMachine: status.configuration.file (machine/config/config_public.h), or for a node of an
 * earlier release status.configuration.effective, which lacks long values, keys with secrets, and
 * keys that a NodeConfiguration overrides. Pure.
 */
#ifndef INSTALL_PAGE_NODE_SETTINGS_H
#define INSTALL_PAGE_NODE_SETTINGS_H

#include "lib/codec/json.h"

struct node_settings_input {
    const struct json *status;  /* of the NodeMachine, and not trusted; or NULL */
    const struct json *machine; /* as from /setup/machine */
    const struct json *given;   /* the user's keelson.yaml, normalized, which wins; or NULL */
    bool control_plane;         /* false: only addresses, data disks and resources come back */
};

struct node_settings {
    struct json *values; /* by the path of their key. They are valid together with `given`. */
    /* {settings: [{key, value}], dropped: [{key, value, reason}], misfits: [{key, value, reason}],
     * complete}. misfits are set by NodeConfigurations, which are restored as they are, and need a
     * change. Without `complete`, the node did not report its file. */
    struct json *report;
};

/* The result is in the arena, unless that has failed. */
struct node_settings node_settings_choose(struct arena *a, const struct node_settings_input *in);

#endif
