/* Names of signers of certificates, and who may speak for them. */
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/kinds/kinds.h"
#include "lib/codec/names.h"

void signer_validate(struct field_errors *e, const struct field *f, struct str signer)
{
    ptrdiff_t slash = str_find_byte(signer, '/');
    if (!signer.n)
        field_required(e, f, "");
    else if (slash < 0 || (size_t)slash + 1 == signer.n)
        field_invalid_str(e, f, signer,
                          "must be a fully qualified domain and path of the form "
                          "'example.com/signer-name'");
    else
        field_check_name(e, f, str_make(signer.p, (size_t)slash), names_dns1123_subdomain);
}

static bool may(struct write *w, const char *verb, const char *name)
{
    struct auth_ask ask = {.user = &w->r->user,
                           .verb = verb,
                           .is_resource = true,
                           .group = "certificates.k8s.io",
                           .version = "v1",
                           .resource = "signers",
                           .subresource = "",
                           .ns = "",
                           .name = name,
                           .path = ""};
    return name && auth_allows(w->r, &ask, NULL);
}

bool signer_allows(struct write *w, const char *verb, const char *signer)
{
    struct str domain = str_of(signer);
    ptrdiff_t slash = str_find_byte(domain, '/');
    domain.n = slash < 0 ? domain.n : (size_t)slash;
    return may(w, verb, signer) || may(w, verb, arena_printf(w->a, STR_FMT "/*", STR_ARG(domain)));
}
