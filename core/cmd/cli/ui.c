/* `keelson ui`: prints a link that logs the caller in to the web console. */
#include "cmd/cli/ui.h"

#include "cmd/cli/access.h"
#include "cmd/cli/commands.h"
#include "controlplane/api/auth/console_login.h"
#include "controlplane/keys/pki.h"
#include "lib/codec/pem.h"

static int export_ca(struct session *s, const char *path, struct err *err)
{
    char fingerprint[PKI_FINGERPRINT_TEXT];
    struct pem_block block;
    struct str bundle;
    int rc = access_check_new_file(path, err);
    if (rc < 0 || (rc = access_fetch_ca(s, &bundle, err)) < 0 ||
        (rc = access_write_file(path, bundle, err)) < 0)
        return rc;
    while (pem_next(&bundle, &block, NULL) == 0) {
        if ((rc = pki_fingerprint(block.text, fingerprint, err)) < 0)
            return rc;
        terminal_line(stderr, "Exported the CA whose SHA-256 fingerprint begins with %s.",
                      fingerprint);
    }
    terminal_line(stderr, "Import it as a certificate authority, in a browser profile that you use "
                          "only for this cluster:");
    terminal_line(stderr, "the browser will trust it for every site.");
    return 0;
}

int ui_print_link(struct session *s, const char *ns, struct err *err)
{
    const struct session_request request = {.method = "POST", .path = CONSOLE_CODE_PATH};
    struct json *response;
    const char *suffix = str_of(ns).n ? session_path(s, "&namespace=", ns, "") : "";
    if (!suffix)
        return err_set(err, E_NOMEM, "out of memory");
    const int rc = session_request(s, &request, &response, err);
    if (rc == -E_NOT_FOUND)
        return err_set(err, E_NOT_FOUND, "%s has no web console: upgrade the cluster",
                       s->config.server);
    if (rc < 0)
        return err_wrap(err, rc, "creating a login link");
    if (!json_path_str(response, "code").n)
        return err_set(err, E_INVALID, "the response of %s has no login code", s->config.server);
    terminal_line(stderr, "This link logs in as %s. It works once, within %d minutes.",
                  json_path_cstr(response, "user"), CONSOLE_CODE_MINUTES);
    terminal_line(stdout, "%s/ui/#code=%s%s", s->config.server, json_path_cstr(response, "code"),
                  suffix);
    return 0;
}

int ui_main(const struct args *a)
{
    const char *ca_path = a->flags[FLAG_EXPORT_CA], *ns = a->flags[FLAG_NAMESPACE];
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    int rc = session_open(&s, &err);
    if (rc == 0 && ca_path)
        rc = export_ca(&s, ca_path, &err);
    if (rc == 0)
        rc = ui_print_link(&s, ns ? ns : s.config.ns, &err);
    if (rc == 0 && !ca_path)
        terminal_line(stderr, "If the browser warns about the certificate, import the cluster's "
                              "CA: keelson ui --export-ca ca.crt");
    return session_finish(&s, rc, &err);
}
