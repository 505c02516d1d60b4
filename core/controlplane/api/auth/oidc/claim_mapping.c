/* See claim_mapping.h. An entry becomes a list of steps, in the order of the table `kinds`. */
#include "controlplane/api/auth/oidc/claim_mapping.h"

#include "controlplane/api/auth/auth.h"
#include "kube/cel/selections.h"

enum { PROGRAM_BYTES = 16 * 1024 * 1024 };

struct step {
    const struct step_kind *kind;
    const struct json *config;
    struct cel_program *program; /* NULL: it names a claim */
    struct step *next;
};

struct claim_mapping {
    struct arena arena;
    struct step *steps;
};

struct evaluation {
    struct arena *arena; /* of the user */
    struct arena *scratch;
    const struct json *claims;
    struct json *cel_claims; /* made on first use */
    const struct zone_files *zones;
    uint64_t cost;
    struct user user;
    struct err *err;
};

struct step_kind {
    const char *path;       /* in the entry: one step, or a list */
    const char *expression; /* the member that holds it */
    const struct cel_variable *variable;
    const struct cel_type *result; /* NULL: checked for each token */
    int (*apply)(struct evaluation *e, const struct step *s, const struct json *value);
};

/* ---- steps ---- */

static bool is_text(const struct json *j)
{
    return json_is(j, JSON_STRING) && str_find_byte(j->string, 0) < 0;
}

static int refuse_value(struct evaluation *e, const struct step *s, const char *expected)
{
    if (s->program)
        return err_set(e->err, E_UNAUTHORIZED, "the token's value for %s is not %s", s->kind->path,
                       expected);
    return err_set(e->err, E_UNAUTHORIZED, "the token's claim \"%s\" is not %s",
                   json_path_cstr(s->config, "claim"), expected);
}

static const char *prefixed(struct evaluation *e, const struct step *s, const struct json *value)
{
    return arena_printf(e->arena, "%s%s", json_path_cstr(s->config, "prefix"), json_cstr(value));
}

static int set_name(struct evaluation *e, const struct step *s, const struct json *value)
{
    const struct json *verified = json_get(e->claims, "email_verified");
    if (!is_text(value) || !value->string.n)
        return refuse_value(e, s, "a non-empty string");
    if (str_is(json_path_str(s->config, "claim"), "email") && verified &&
        !json_bool(verified, false))
        return err_set(e->err, E_UNAUTHORIZED, "the token's claim \"email_verified\" is not true");
    e->user.name = prefixed(e, s, value);
    return 0;
}

static int set_uid(struct evaluation *e, const struct step *s, const struct json *value)
{
    if (!is_text(value))
        return refuse_value(e, s, "a string");
    e->user.uid = arena_str(e->arena, value->string).p;
    return 0;
}

static void add_extra(struct evaluation *e, const char *key, struct str value)
{
    struct arena *a = e->arena;
    if (!e->user.extra)
        e->user.extra = json_new(a, JSON_OBJECT);
    json_append(a, json_array_at(a, e->user.extra, key), json_new_str(a, value));
}

/* To the extra with the step's key, or else to the groups. */
static int add_values(struct evaluation *e, const struct step *s, const struct json *value)
{
    const char *key = json_path_cstr(s->config, "key");
    const bool list = json_is(value, JSON_ARRAY);
    if (json_absent(value))
        return 0;
    for (const struct json *v = list ? json_first(value) : value; v; v = list ? v->next : NULL) {
        if (!is_text(v))
            return refuse_value(e, s, "a string or a list of strings");
        if (s->program && !v->string.n)
            continue;
        if (key[0])
            add_extra(e, key, v->string);
        else
            user_append_group(e->arena, &e->user, prefixed(e, s, v));
    }
    return 0;
}

static int check_rule(struct evaluation *e, const struct step *s, const struct json *value)
{
    const char *message = json_path_cstr(s->config, "message");
    if (!s->program)
        return is_text(value) && str_eq(value->string, json_path_str(s->config, "requiredValue"))
                   ? 0
                   : refuse_value(e, s, "the required value");
    if (json_bool(value, false))
        return 0;
    return err_set(e->err, E_UNAUTHORIZED, "the token violates %s: %s", s->kind->path,
                   message[0] ? message : json_path_cstr(s->config, "expression"));
}

static const struct cel_type strings = {.kind = CEL_T_LIST, .element = &cel_string};
static const struct cel_type extras = {.kind = CEL_T_MAP, .key = &cel_string, .element = &strings};
static const struct cel_field user_fields[] = {{{"username", 8}, &cel_string},
                                               {{"uid", 3}, &cel_string},
                                               {{"groups", 6}, &strings},
                                               {{"extra", 5}, &extras}};
static const struct cel_type user_type = {.kind = CEL_T_OBJECT,
                                          .name = "kubernetes.UserInfo",
                                          .fields = user_fields,
                                          .field_count = sizeof user_fields / sizeof *user_fields};
static const struct cel_variable claims_variable = {"claims", &cel_map_of_dyn};
static const struct cel_variable user_variable = {"user", &user_type};

enum { CLAIM_RULE, USERNAME, GROUPS, UID, EXTRA, USER_RULE, KINDS };

static const struct step_kind kinds[KINDS] = {
    [CLAIM_RULE] = {"claimValidationRules", "expression", &claims_variable, &cel_bool, check_rule},
    [USERNAME] = {"claimMappings.username", "expression", &claims_variable, NULL, set_name},
    [GROUPS] = {"claimMappings.groups", "expression", &claims_variable, NULL, add_values},
    [UID] = {"claimMappings.uid", "expression", &claims_variable, NULL, set_uid},
    [EXTRA] = {"claimMappings.extra", "valueExpression", &claims_variable, NULL, add_values},
    [USER_RULE] = {"userValidationRules", "expression", &user_variable, &cel_bool, check_rule},
};

/* ---- compilation ---- */

static int compile_step(struct arena *a, struct step *s, struct str source, struct err *err)
{
    const struct cel_env env = {.variables = s->kind->variable, .variable_count = 1};
    const int rc = cel_compile(a, &env, source, s->kind->result, &s->program, NULL, err);
    if (rc < 0)
        return err_wrap(err, rc, "a valid CEL expression over `%s`", s->kind->variable->name);
    cel_program_unescape_selections(a, s->program);
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static int compile(struct claim_mapping *m, const struct json *entry, const struct json **culprit,
                   struct err *err)
{
    struct step **end = &m->steps;
    for (const struct step_kind *k = kinds; k < kinds + KINDS; k++) {
        const struct json *all = json_path(entry, k->path);
        const bool list = json_is(all, JSON_ARRAY);
        for (const struct json *c = list ? json_first(all) : all; c; c = list ? c->next : NULL) {
            const struct str source = json_path_str(c, k->expression);
            if (!source.n && !json_path_str(c, "claim").n)
                continue;
            struct step *s = *end = arena_alloc(&m->arena, sizeof *s);
            if (!s)
                return err_set(err, E_NOMEM, "out of memory");
            *s = (struct step){.kind = k, .config = c};
            end = &s->next;
            const int rc = source.n ? compile_step(&m->arena, s, source, err) : 0;
            if (rc < 0) {
                *culprit = json_get(c, k->expression);
                return rc;
            }
        }
    }
    return 0;
}

static bool reads_claim(const struct claim_mapping *m, unsigned kind, const char *claim)
{
    for (const struct step *s = m->steps; s; s = s->next)
        if (s->kind == &kinds[kind] && s->program &&
            cel_program_selects(s->program, claims_variable.name, claim))
            return true;
    return false;
}

static bool trusts_unverified_email(const struct claim_mapping *m)
{
    static const char verified[] = "email_verified";
    return reads_claim(m, USERNAME, "email") && !reads_claim(m, USERNAME, verified) &&
           !reads_claim(m, CLAIM_RULE, verified) && !reads_claim(m, EXTRA, verified);
}

int claim_mapping_new(const struct json *entry, struct claim_mapping **ret_mapping,
                      const struct json **culprit, struct err *err)
{
    struct claim_mapping *m = mem_zalloc(sizeof *m);
    *culprit = entry;
    if (!m)
        return err_set(err, E_NOMEM, "out of memory");
    arena_init(&m->arena, PROGRAM_BYTES);
    int rc = compile(m, entry, culprit, err);
    if (rc == 0 && trusts_unverified_email(m)) {
        *culprit = json_path(entry, "claimMappings.username.expression");
        rc = err_set(err, E_INVALID,
                     "a use of claims.email_verified here, in claimValidationRules or in extra, "
                     "because the user name depends on claims.email");
    }
    if (rc < 0)
        claim_mapping_free(m);
    else
        *ret_mapping = m;
    return rc;
}

void claim_mapping_free(struct claim_mapping *m)
{
    if (m)
        arena_done(&m->arena);
    mem_free(m);
}

/* ---- evaluation ---- */

/* Upstream's expressions see every number of a token as a double. */
static void make_doubles(struct json *j)
{
    if (json_is(j, JSON_INT)) {
        const double number = (double)j->i64;
        j->type = JSON_DOUBLE;
        j->number = number;
    }
    for (struct json *part = json_first(j); part; part = part->next)
        make_doubles(part);
}

static const struct json *claims_input(struct evaluation *e)
{
    if (!e->cel_claims) {
        e->cel_claims = json_clone(e->scratch, e->claims);
        make_doubles(e->cel_claims);
    }
    return e->cel_claims;
}

static const struct json *user_input(struct arena *a, const struct user *u)
{
    struct json *j = json_new(a, JSON_OBJECT), *groups = json_array_at(a, j, "groups");
    json_set_cstr(a, j, "username", u->name);
    json_set_cstr(a, j, "uid", u->uid);
    for (size_t i = 0; i < u->group_count; i++)
        json_append(a, groups, json_new_cstr(a, u->groups[i]));
    json_set(a, j, "extra", u->extra ? json_clone(a, u->extra) : json_new(a, JSON_OBJECT));
    return j;
}

static int evaluate(struct evaluation *e, const struct step *s, struct json **ret_value)
{
    const struct cel_variable *variable = s->kind->variable;
    struct cel_value input, result;
    struct err why = {0};
    struct cel_run run = {.arena = e->scratch,
                          .variables = &input,
                          .zones = e->zones,
                          .limit = e->cost < CLAIM_MAPPING_COST ? CLAIM_MAPPING_COST - e->cost : 1};
    const struct json *tree =
        variable == &user_variable ? user_input(e->scratch, &e->user) : claims_input(e);
    int rc = cel_from_json(&run, tree, variable->type, &input, &why);
    if (rc == 0)
        rc = cel_eval(s->program, &run, &result, &why);
    if (rc == 0)
        rc = cel_to_json(e->scratch, &run, &result, ret_value, &why);
    e->cost += run.cost;
    if (rc < 0)
        return err_set(e->err, rc == -E_NOMEM ? E_NOMEM : E_UNAUTHORIZED,
                       "the token fails an expression of %s: %s", s->kind->path, why.text);
    return 0;
}

int claim_mapping_apply(const struct claim_mapping *m, struct arena *a, const struct json *claims,
                        const struct zone_files *zones, struct user *ret_user, struct err *err)
{
    CLEANUP_ARENA struct arena scratch;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    struct evaluation e = {.arena = a,
                           .scratch = &scratch,
                           .claims = claims,
                           .zones = zones,
                           .user = {.name = "", .uid = ""},
                           .err = err};
    int rc = 0;
    if (json_path_str(claims, "jti").n)
        add_extra(&e, "authentication.kubernetes.io/credential-id",
                  str_of(arena_printf(a, "JTI=%s", json_path_cstr(claims, "jti"))));
    for (const struct step *s = m->steps; s && rc == 0 && !a->failed; s = s->next) {
        struct json *value = NULL;
        if (s->program)
            rc = evaluate(&e, s, &value);
        else
            value = json_get_str(claims, json_path_str(s->config, "claim"));
        if (rc == 0)
            rc = s->kind->apply(&e, s, value);
    }
    user_add_authenticated(a, &e.user);
    if (a->failed || scratch.failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (rc == 0)
        *ret_user = e.user;
    return rc;
}
