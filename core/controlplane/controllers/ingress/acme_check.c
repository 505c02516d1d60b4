/* Requests a certificate's renewal information (RFC 9773, section 4). See acme.h. */
#include "controlplane/controllers/ingress/acme_int.h"
#include "lib/codec/time.h"

static void got_window(struct acme *m, const struct json *response)
{
    const int64_t start_ms = time_text_ms(json_path_str(response, "suggestedWindow.start"), -1),
                  end_ms = time_text_ms(json_path_str(response, "suggestedWindow.end"), -1);
    if (start_ms < 0 || end_ms <= start_ms) {
        acme_fail(m, "the response has no valid suggestedWindow");
        return;
    }
    m->outcome.window_start_s = start_ms / 1000;
    m->outcome.window_end_s = (end_ms + 999) / 1000;
    m->outcome.retry_at_s = 0;
    acme_note_retry_after(m, ACME_MAX_RETRY_AFTER_S * 1000LL);
    acme_end(m);
}

/* Some CAs serve renewal information from another host. The request carries no credentials. */
static void got_directory(struct acme *m, const struct json *directory)
{
    struct str base = json_path_str(directory, "renewalInfo");
    if (!base.n) {
        acme_end(m);
        return;
    }
    base.n -= str_ends(base, STR("/"));
    const char *url =
        arena_printf(&m->arena, STR_FMT "/" STR_FMT, STR_ARG(base), STR_ARG(m->o.cert_id));
    acme_send(m, (struct acme_request){ACME_GET_PUBLIC, url, .step = got_window});
}

int acme_check_new(const struct acme_options *o, struct acme **ret_acme, struct err *err)
{
    return acme_new(o, got_directory, ret_acme, err);
}
