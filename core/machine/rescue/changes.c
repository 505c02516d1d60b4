/* The requests that change the node, or issue a credential. See requests_int.h. */
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"
#include "lib/codec/utf8.h"
#include "lib/net/url.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "machine/rescue/requests_int.h"

static void succeed(struct rescue_request *q, const char *outcome)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    json_format(&text,
                "{\"kind\":\"Status\",\"apiVersion\":\"v1\",\"metadata\":{},\"status\":\"Success\","
                "\"message\":\"%s\",\"code\":200}\n",
                outcome);
    rescue_reply(q, "application/json", buf_str(&text));
}

static void configured(void *ctx, const struct operation_result *result)
{
    struct rescue_request *q = ctx;
    if (result->rc < 0) {
        if (!q->dry_run)
            log_warn("the configuration is unchanged: %s", result->message);
        rescue_fail(q, result->rc, result->message);
        return;
    }
    const char *outcome = "the configuration is stored; Keelson restarts to apply it";
    if (q->dry_run)
        outcome = "the configuration is valid; nothing was changed";
    else if (q->server->env->start.appliance)
        outcome = "the configuration is stored; the node reboots to apply it";
    succeed(q, outcome);
}

/* A misspelled option must not turn a dry run into a change. */
static void configure(struct rescue_request *q, struct json *arguments)
{
    q->dry_run = str_is(q->query, "dryRun=All");
    if (q->query.n && !q->dry_run) {
        rescue_fail(q, -E_BAD_REQUEST, "the only option is dryRun=All");
        return;
    }
    json_set_bool(&q->arena, arguments, "dryRun", q->dry_run);
    rescue_operate(q, OPERATION_CONFIGURATION_REPLACE, arguments, -1, configured);
}

void rescue_replace_configuration(struct rescue_request *q)
{
    struct json *arguments = json_new(&q->arena, JSON_OBJECT);
    struct str text = buf_str(&q->body);
    if (!str_trim(text).n) {
        rescue_fail(q, -E_BAD_REQUEST,
                    "the body is empty; send the whole keelson.yaml, or {} for defaults");
    } else if (!utf8_valid(text)) {
        rescue_fail(q, -E_BAD_REQUEST, "keelson.yaml must be sent as UTF-8");
    } else {
        json_set_str(&q->arena, arguments, "file", text);
        configure(q, arguments);
    }
}

void rescue_discard_configuration(struct rescue_request *q)
{
    struct json *arguments = json_new(&q->arena, JSON_OBJECT);
    json_set_bool(&q->arena, arguments, "dropStored", true);
    configure(q, arguments);
}

static void unlocked(void *ctx, const struct operation_result *result)
{
    struct rescue_request *q = ctx;
    if (result->rc < 0) {
        log_warn("cannot unlock the disk: %s", result->message);
        rescue_fail(q, result->rc, result->message);
    } else {
        succeed(q, "the disk is unlocked; the node starts");
    }
}

void rescue_unlock(struct rescue_request *q)
{
    struct json *arguments = json_new(&q->arena, JSON_OBJECT);
    const struct str text = str_trim(
        q->rights & RESCUE_SESSION ? str_of(q->server->session.passphrase) : buf_str(&q->body));
    if (q->query.n) {
        rescue_fail(q, -E_BAD_REQUEST, "/unlock has no options");
    } else if (!text.n && (q->rights & RESCUE_SESSION)) {
        rescue_fail(q, -E_FORBIDDEN, "this node has no recovery passphrase");
    } else if (!text.n || text.n >= CONFIG_PASSPHRASE || !utf8_valid(text)) {
        rescue_fail(q, -E_BAD_REQUEST,
                    "send only the recovery passphrase: up to 255 bytes of UTF-8");
    } else {
        json_set_str(&q->arena, arguments, "passphrase", text);
        rescue_operate(q, OPERATION_UNLOCK, arguments, -1, unlocked);
    }
}

static void pass_on(void *ctx, const struct operation_result *result)
{
    if (result->rc < 0)
        rescue_fail(ctx, result->rc, result->message);
    else
        rescue_reply_json(ctx, result->body);
}

void rescue_restore(struct rescue_request *q)
{
    static const char *const names[] = {"name",     "step",       "cluster", "run",
                                        "revision", "onlyMember", "from"};
    struct json *arguments = rescue_arguments(q);
    const struct str body = buf_str(&q->body);
    struct url_query query;
    struct err err = {0};
    int fd = -1, rc = url_query_parse(&q->arena, q->query, &query, &err);
    const struct str step = rc < 0 ? STR("") : url_query_get(&query, "step");
    if (str_is(step, "values") && !(q->rights & RESCUE_CONFIGURE))
        rc = err_set(&err, E_FORBIDDEN, "the rescue page restores only this node's own backups");
    else if (str_is(step, "values"))
        rc = file_memory("batch", body, &fd, &err);
    else if (str_is(step, "load") && (body.n > (size_t)2 * CONFIG_PASSPHRASE || !utf8_valid(body)))
        rc = err_set(&err, E_BAD_REQUEST, "send only the backup's passphrase, as UTF-8");
    else if (str_is(step, "load"))
        json_set_str(&q->arena, arguments, "backupPassphrase", body);
    if (rc < 0) {
        rescue_fail(q, rc, err.text);
        return;
    }
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        json_set_str(&q->arena, arguments, names[i], url_query_get(&query, names[i]));
    q->quiet = !str_is(step, "commit");
    rescue_operate(q, OPERATION_RESTORE, arguments, fd, pass_on);
    fd_close(fd);
}

static void issued(void *ctx, const struct operation_result *result)
{
    if (result->rc < 0)
        rescue_fail(ctx, result->rc, result->message);
    else
        rescue_reply(ctx, "application/yaml", json_path_str(result->body, "kubeconfig"));
}

void rescue_issue_kubeconfig(struct rescue_request *q)
{
    const struct role_start *start = &q->server->env->start;
    struct json *arguments = rescue_arguments(q);
    struct net_addr api = start->api;
    char text[NET_ADDR_TEXT];
    if (start->appliance && start->net.addr_count) {
        api = start->net.addrs[0];
        api.port = start->listen.port;
    }
    const char *host = start->endpoint[0] ? start->endpoint : net_addr_format(&api, true, text);
    json_set_cstr(&q->arena, arguments, "server", arena_printf(&q->arena, "https://%s", host));
    rescue_operate(q, OPERATION_RESCUE_KUBECONFIG, arguments, -1, issued);
}

static struct json *reinstall_arguments(struct rescue_request *q, const char *step)
{
    struct json *arguments = rescue_arguments(q);
    json_set_cstr(&q->arena, arguments, "step", step);
    return arguments;
}

void rescue_describe_reinstall(struct rescue_request *q)
{
    rescue_operate(q, OPERATION_REINSTALL, reinstall_arguments(q, "describe"), -1, pass_on);
}

static void reinstalled(void *ctx, const struct operation_result *result)
{
    const struct rescue_request *q = ctx;
    struct rescue_server *server = q->server;
    /* Its login had found no disk, which a repair has now mounted. */
    const bool is_unproven = result->rc == -E_FORBIDDEN && !(q->rights & RESCUE_DATA);
    if (result->rc < 0)
        log_warn("%s", result->message);
    pass_on(ctx, result);
    if (is_unproven)
        rescue_session_end(server);
}

void rescue_reinstall(struct rescue_request *q)
{
    static const char *const options[] = {"dropStored", "emptyStore"};
    struct json *arguments = reinstall_arguments(q, "write");
    const struct str file = buf_str(&q->body);
    struct url_query query = {0};
    struct err err = {0};
    size_t known = 0;
    int rc = url_query_parse(&q->arena, q->query, &query, &err);
    for (size_t i = 0; rc == 0 && i < sizeof options / sizeof options[0]; i++) {
        const struct str value = url_query_get(&query, options[i]);
        known += str_is(value, "true") || str_is(value, "false");
        json_set_bool(&q->arena, arguments, options[i], str_is(value, "true"));
    }
    if (rc == 0 && known != query.count)
        rc = err_set(&err, E_BAD_REQUEST, "the options are dropStored=true and emptyStore=true");
    else if (rc == 0 && !utf8_valid(file))
        rc = err_set(&err, E_BAD_REQUEST, "keelson.yaml must be sent as UTF-8");
    if (rc < 0) {
        rescue_fail(q, rc, err.text);
        return;
    }
    if (str_trim(file).n)
        json_set_str(&q->arena, arguments, "file", file);
    rescue_operate(q, OPERATION_REINSTALL, arguments, -1, reinstalled);
}

void rescue_boot(struct rescue_request *q)
{
    rescue_operate(q, OPERATION_REINSTALL, reinstall_arguments(q, "boot"), -1, pass_on);
}
