/* A Gateway's spec.tls: how it validates clients, and what it presents to backends. Source: GEP-91,
 * GEP-3155. */
#include "controlplane/controllers/ingress/routing.h"
#include "lib/codec/condition.h"
#include "lib/port/crypto.h"

#define INSECURE_CONDITION "InsecureFrontendValidationMode"

static struct verdict add_bundle(struct job *j, const struct json *from,
                                 const struct json *reference, struct str *pem)
{
    const char *namespace = reference_namespace(reference, from),
               *name = json_path_cstr(reference, "name");
    const struct json *map = job_view(j, KIND_CONFIG_MAP, namespace, name);
    const struct str blocks =
        pem_blocks(j, json_str(json_get(json_get(map, "data"), "ca.crt")), STR("CERTIFICATE"));
    struct cert_outline outline;
    if (!blocks.n || cert_outline(blocks, &outline) < 0)
        return (struct verdict){
            "InvalidCACertificateRef",
            job_text(j,
                     map ? "ConfigMap %s/%s must have a PEM certificate in ca.crt"
                         : "ConfigMap %s/%s not found",
                     namespace, name)};
    *pem = str_of(job_text(j, "%s%s", pem->p, blocks.p));
    return (struct verdict){0};
}

struct ca_bundle ca_bundle_read(struct job *j, const struct json *from,
                                const struct json *references, const char *reason_if_other_kind)
{
    struct ca_bundle bundle = {.pem = STR("")};
    bool new;
    struct ca_bundle *memo =
        job_memo(j, job_text(j, "CAs %p %s", (const void *)references, reason_if_other_kind),
                 sizeof *memo, &new);
    if (!memo || !new)
        return memo ? *memo : bundle;
    JSON_EACH (reference, references) {
        struct verdict v = reference_check(j, from, reference, "ConfigMap", reason_if_other_kind);
        if (!v.reason)
            v = add_bundle(j, from, reference, &bundle.pem);
        if (!bundle.problem.reason)
            bundle.problem = v;
    }
    *memo = bundle;
    return bundle;
}

const struct json *client_validation(const struct json *gateway, const struct json *listener)
{
    const struct json *frontend = json_path(gateway, "spec.tls.frontend");
    if (!str_is(json_path_str(listener, "protocol"), "HTTPS"))
        return NULL;
    JSON_EACH (entry, json_get(frontend, "perPort"))
        if (json_equal(json_get(entry, "port"), json_get(listener, "port")))
            return json_path(entry, "tls.validation");
    return json_path(frontend, "default.validation");
}

bool client_validation_is_optional(const struct json *validation)
{
    return str_is(json_path_str(validation, "mode"), "AllowInsecureFallback");
}

/* It covers the settings, so that connections from before a change get no further responses. */
const char *client_validation_name(struct job *j, const struct json *gateway,
                                   const struct json *listener)
{
    CLEANUP_FREE char *settings = ctl_text(client_validation(gateway, listener));
    j->a->failed |= !settings;
    return hashed_name(j, "ca",
                       str_of(job_text(j, "%s %s", json_path_cstr(gateway, "metadata.uid"),
                                       settings ? settings : "")));
}

struct verdict gateway_identity(struct job *j, const struct json *gateway,
                                struct backend_tls_spec *spec)
{
    static const char invalid[] = "InvalidClientCertificateRef";
    const struct json *reference = json_path(gateway, "spec.tls.backend.clientCertificateRef");
    if (!reference)
        return (struct verdict){0};
    const struct verdict v = reference_check(j, gateway, reference, "Secret", invalid);
    if (v.reason)
        return v;
    const char *why =
        key_pair_read(j, reference_namespace(reference, gateway), json_path_cstr(reference, "name"),
                      &spec->certificate, &spec->key);
    return (struct verdict){why ? invalid : NULL, why};
}

void gateway_tls_conditions(struct job *j)
{
    struct backend_tls_spec unused = {0};
    bool optional = false;
    JSON_EACH (listener, json_path(j->object, "spec.listeners")) {
        optional |= client_validation_is_optional(client_validation(j->object, listener));
        if (json_path(j->object, "spec.tls.frontend") &&
            str_is(json_path_str(listener, "protocol"), "TLS"))
            job_problem(j,
                        "spec.tls.frontend applies only to HTTPS listeners, not to TLS listeners");
    }
    if (optional)
        gateway_condition_set(j, j->status, INSECURE_CONDITION, true, "ConfigurationChanged",
                              "Clients without a valid certificate are accepted");
    else
        condition_remove(j->status, INSECURE_CONDITION);
    if (json_get(json_get(j->object, "spec"), "tls"))
        condition_put(j, j->status, "ResolvedRefs", gateway_identity(j, j->object, &unused));
    else
        condition_remove(j->status, "ResolvedRefs");
}
