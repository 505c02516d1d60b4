/*
 * Pulling one image. Waits (see io.h); for the short-lived role `pull`.
 *
 * pull_new takes the name and where to look; pull_find reads manifest and configuration from the
 * first endpoint that has them; pull_layer then fetches layers, with their digests and sizes
 * checked and interrupted transfers resumed. What one endpoint does not give is asked of the next; when
 * one says that it is busy, all are asked again after the pause that it wants.
 */
#ifndef PULL_PULL_H
#define PULL_PULL_H

#include "lib/codec/json.h"
#include "kube/registry/manifest.h"
#include "kube/registry/registry.h"

enum { PULL_REGISTRIES = 32 /* that are configured */, PULL_ENDPOINTS = 8, PULL_TRIES = 4 };
enum { PULL_NEIGHBORS = 3 };

struct pull_registry { /* a registry of keelson.yaml */
    const char *name;  /* "docker.io", "10.0.2.2:5000"; "*" holds for every registry */
    const char *mirrors[PULL_ENDPOINTS]; /* "http://10.0.2.2:5000" or "10.0.2.2:5000", asked first */
    size_t mirror_count;
    bool plain_http;         /* it and its mirrors speak http only, and may lead from https to http */
    struct url_tls *tls;     /* whom to trust for it and its mirrors (https only then); NULL: the default roots */
    const char *username, *password; /* or NULL; for it alone, after the pod's own */
};

struct pull_options {
    struct pull_io *io;
    const char *image;
    /* The pod's, tried one after the other: for the registry itself, never for a mirror, which gets what its
     * own entry of the registries says. */
    const struct pull_login *logins;
    size_t login_count;
    const struct pull_registry *registries;
    size_t registry_count;
    const struct json *keys; /* an array of PEM, of which one must have signed the image; or NULL */
    const struct json *neighbors;     /* an array of URLs that give a layer at URL/DIFF-ID, asked first; or NULL */
    struct url_tls *neighbor_tls;
    /* Digests that the node has from this repository, separated by blanks. If there are any, a HEAD request
     * comes first: registries count each GET of a manifest against their rate limit, but no HEAD. */
    struct str present;
    size_t endpoint; /* to ask first: pull_image.endpoint of another pull with these options */
};

struct pull_image {
    struct pull_reference reference;
    char digest[PULL_DIGEST_BYTES]; /* of what the reference names: manifest or index */
    bool present;                   /* that digest is one of pull_options.present, and nothing else was read */
    struct pull_manifest manifest;  /* digest in it: of the configuration, which is the image's id */
    struct str config;
    size_t endpoint; /* that had it */
    size_t login;    /* pull_login.position of the login that it accepted */
};

/* Where a layer's bytes go. */
struct pull_file {
    int (*write)(void *ctx, uint64_t offset, struct str bytes, struct err *err);
    void *ctx;
    struct str begun; /* what a former pull has left in it; may be wrong */
};

struct pull;

int pull_new(const struct pull_options *o, struct pull **ret_pull, struct err *err) MUST_CHECK;
void pull_free(struct pull *p);
/* The image is p's. -E_NOT_FOUND "manifest unknown", -E_UNAUTHORIZED, -E_CORRUPT (digest) ... */
int pull_find(struct pull *p, const struct pull_image **ret_image, struct err *err) MUST_CHECK;
/* Needs no pull_find before it. */
int pull_layer(struct pull *p, const struct pull_layer *l, const struct pull_file *file, struct err *err) MUST_CHECK;

#endif
