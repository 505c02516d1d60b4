/* `keelson rescue`: a node that the API does not reach, at its rescue port. */
#include "cmd/cli/commands.h"
#include "cmd/cli/config_file.h"
#include "cmd/cli/input.h"
#include "cmd/cli/session.h"

struct rescue {
    struct session session;
    const char *words[2]; /* the address, and a file */
    const char *pin;
    bool yes;
};

static void rescue_init(struct rescue *r, const struct args *a)
{
    *r = (struct rescue){
        .words = {a->words[0], a->words[1]}, .pin = a->flags[FLAG_PIN], .yes = a->flags[FLAG_YES]};
    session_init(&r->session, a);
}

static int change(struct session *s, const struct session_request *request, struct err *err)
{
    struct json *result;
    const int rc = session_request(s, request, &result, err);
    if (rc == 0)
        terminal_line(stdout, "%s", json_path_cstr(result, "message"));
    return rc;
}

static int replace_config(struct rescue *r, struct err *err)
{
    struct session *s = &r->session;
    struct session_request put = {.method = "PUT", .path = "/configuration?dryRun=All"};
    int rc = config_file_read(s->arena, r->words[1], &put.text, err);
    if (rc < 0 || (rc = session_open_rescue(s, r->words[0], r->pin, err)) < 0)
        return rc;
    if (s->config.insecure &&
        (rc = terminal_confirm(r->yes, NULL, err,
                               "The node is not verified: whoever has its address receives the "
                               "secrets in %s.",
                               r->words[1])) < 0)
        return rc;
    /* The node validates, since it may run another release. */
    if ((rc = session_request(s, &put, NULL, err)) < 0 ||
        (rc = terminal_confirm(r->yes, NULL, err, "%s will replace the keelson.yaml of %s.",
                               r->words[1], r->words[0])) < 0)
        return rc;
    put.path = "/configuration";
    return change(s, &put, err);
}

int rescue_config_main(const struct args *a)
{
    struct rescue r;
    struct err err = {0};
    rescue_init(&r, a);
    return session_finish(&r.session, replace_config(&r, &err), &err);
}

int rescue_revert_main(const struct args *a)
{
    const struct session_request drop = {.method = "DELETE", .path = "/configuration/api"};
    struct rescue r;
    struct err err = {0};
    rescue_init(&r, a);
    int rc = session_open_rescue(&r.session, r.words[0], r.pin, &err);
    if (rc == 0)
        rc = terminal_confirm(r.yes, NULL, &err,
                              "%s will drop the configuration that it received through the API, "
                              "and use only its keelson.yaml.",
                              r.words[0]);
    return session_finish(&r.session, rc < 0 ? rc : change(&r.session, &drop, &err), &err);
}

static int unlock(struct rescue *r, struct err *err)
{
    struct session *s = &r->session;
    struct session_request post = {.method = "POST", .path = "/unlock"};
    int rc = input_read_passphrase(s->arena, r->words[1], &post.text, err);
    if (rc == 0 && !str_trim(post.text).n)
        return err_set(err, E_INVALID, "%s is empty: expected the recovery passphrase",
                       r->words[1]);
    if (rc < 0 || (rc = session_open_rescue(s, r->words[0], r->pin, err)) < 0)
        return rc;
    return change(s, &post, err);
}

/* A locked node cannot use its certificates, so a server that has one is some other machine. */
int rescue_unlock_main(const struct args *a)
{
    struct rescue r;
    struct err err = {0};
    rescue_init(&r, a);
    if (!r.pin)
        return args_error(a,
                          "rescue unlock requires --pin with the value on the node's screen or in "
                          "its log, so that no other machine receives the passphrase");
    return session_finish(&r.session, unlock(&r, &err), &err);
}
