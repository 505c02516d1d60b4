/* See token_review.h. */
#include "controlplane/api/auth/webhook/token_review.h"

#include "controlplane/api/auth/auth.h"
#include "controlplane/api/auth/issuer.h"
#include "controlplane/api/auth/webhook/review.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"

static bool is_text(const struct json *j)
{
    return json_is(j, JSON_STRING) && str_find_byte(j->string, 0) < 0;
}

static bool is_list_of_texts(const struct json *list)
{
    for (const struct json *m = json_first(list); m; m = m->next)
        if (!is_text(m))
            return false;
    return json_absent(list) || json_is(list, JSON_ARRAY);
}

static bool is_valid(const struct json *status)
{
    const struct json *extra = json_path(status, "user.extra"),
                      *name = json_path(status, "user.username");
    for (const struct json *m = json_first(extra); m; m = m->next)
        if (!json_is(extra, JSON_OBJECT) || !is_list_of_texts(m))
            return false;
    return is_text(name) && name->string.n && is_list_of_texts(json_path(status, "user.groups")) &&
           is_list_of_texts(json_get(status, "audiences"));
}

/* A webhook that names no audience implies the API's. */
static int match_audiences(const struct api *api, const struct token_query *q,
                           const struct json *wanted, const struct json *named, struct err *err)
{
    struct map set = {0};
    bool found = false;
    while (json_count(q->matched))
        json_remove_at(q->matched, 0);
    if (!json_count(named))
        return tokens_check_audience(api, q, NULL, err);
    for (struct json *m = json_first(named); m; m = m->next)
        q->arena->failed |= map_set(&set, m->string, m, NULL) < 0;
    for (const struct json *m = json_first(wanted); m; m = m->next) {
        if (!map_has(&set, json_str(m)))
            continue;
        found = true;
        if (q->matched)
            json_append(q->arena, q->matched, json_clone(q->arena, m));
    }
    map_done(&set, NULL);
    return found ? 0 : err_set(err, E_UNAUTHORIZED, "the token has an unexpected audience");
}

int token_review_verify(struct auth_webhook *h, struct api_request *r, const struct token_query *q,
                        struct user *ret_user, struct err *err)
{
    struct arena *a = q->arena;
    const struct json *audiences =
        json_count(q->audiences) ? q->audiences : r->api->issuer->audiences;
    struct json *spec = json_new(a, JSON_OBJECT), *status = NULL;
    json_set_str(a, spec, "token", q->token);
    json_set(a, spec, "audiences", json_clone(a, audiences));
    int rc = auth_review(r, a, h, spec, &status, err);
    if (rc < 0)
        return rc == -E_AGAIN         ? auth_reviews_wait(r, q->resume)
               : rc == -E_UNAVAILABLE ? -E_UNAUTHORIZED
                                      : rc;
    const char *error = json_path_cstr(status, "error");
    if (!json_path_bool(status, "authenticated", false))
        return err_set(err, E_UNAUTHORIZED, "%s", error[0] ? error : "invalid bearer token");
    if (!is_valid(status)) {
        api_problem_set(r->api, h->name, API_WARNING,
                        "%s accepted a token without status.user.username, or with invalid groups, "
                        "extra or audiences; correct its response",
                        h->name);
        return err_set(err, E_UNAUTHORIZED, "%s returned an invalid user or audience", h->name);
    }
    if ((rc = match_audiences(r->api, q, audiences, json_get(status, "audiences"), err)) < 0)
        return rc;
    struct json *extra = json_path(status, "user.extra");
    struct user user = {.name = json_path_cstr(status, "user.username"),
                        .uid = json_path_cstr(status, "user.uid"),
                        .extra = json_count(extra) ? extra : NULL};
    for (const struct json *m = json_first(json_path(status, "user.groups")); m; m = m->next)
        user_append_group(a, &user, json_cstr(m));
    user_add_authenticated(a, &user);
    if (a->failed)
        return -E_NOMEM;
    *ret_user = user;
    return 0;
}
