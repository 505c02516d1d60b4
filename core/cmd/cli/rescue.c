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

static bool parse(struct rescue *r, int argc, char **argv, size_t words)
{
    const struct args_option options[] = {{"--pin", &r->pin}, {0}};
    const struct args_switch switches[] = {{"--yes", &r->yes}, {"-y", &r->yes}, {0}};
    struct args args = {
        .options = options, .switches = switches, .ret_words = r->words, .max_words = words};
    if (!session_parse(&r->session, argc, argv, &args))
        return false;
    if (!r->words[words - 1])
        args_error("this command requires the node's ADDRESS%s", words > 1 ? " and a FILE" : "");
    return r->words[words - 1];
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

int rescue_config_main(int argc, char **argv)
{
    struct rescue r = {0};
    struct err err = {0};
    if (!parse(&r, argc, argv, 2))
        return 2;
    return session_finish(&r.session, replace_config(&r, &err), &err);
}

int rescue_revert_main(int argc, char **argv)
{
    const struct session_request drop = {.method = "DELETE", .path = "/configuration/api"};
    struct rescue r = {0};
    struct err err = {0};
    if (!parse(&r, argc, argv, 1))
        return 2;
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
int rescue_unlock_main(int argc, char **argv)
{
    struct rescue r = {0};
    struct err err = {0};
    if (!parse(&r, argc, argv, 2))
        return 2;
    if (!r.pin)
        return args_error("rescue unlock requires --pin with the value on the node's console or in "
                          "its log, so that no other machine receives the passphrase");
    return session_finish(&r.session, unlock(&r, &err), &err);
}
