/* Takes typed values from the annotations of an Ingress, and reports those that are not enforced.
 * See nginx_int.h. */
#include "controlplane/controllers/ingress/nginx_int.h"
#include "kube/machine_api/route_variables.h"

struct str nginx_take(struct nginx_reader *r, const char *name)
{
    r->name = job_text(r->job, NGINX_PREFIX "%s", name);
    json_remove(r->unread, r->name);
    json_append(r->job->a, r->taken, json_new_cstr(r->job->a, name));
    const struct str value = str_trim(annotation_of(r->job->object, r->name));
    if (str_find_byte(value, 0) < 0)
        return str_of(job_text(r->job, STR_FMT, STR_ARG(value)));
    nginx_refuse(r, "has a NUL character");
    return STR("");
}

static void report(struct nginx_reader *r, const char *why, const char *effect)
{
    job_problem(r->job, job_text(r->job, "%s %s, so %s", r->name, why, effect));
}

void nginx_close(struct nginx_reader *r, const char *why)
{
    r->out.closed = true;
    report(r, why, "requests get 503 until it is replaced or removed");
}

static void close_locations(struct nginx_reader *r, const struct json *locations, const char *why)
{
    struct job *j = r->job;
    struct json *paths = json_new(j->a, JSON_OBJECT);
    JSON_EACH (location, locations) {
        json_append(j->a, r->out.closed_locations, json_clone(j->a, location));
        job_add_name(j, paths, json_path_cstr(location, "path"));
    }
    report(r, why,
           job_text(j,
                    "requests for the locations that it restricts (%s) get 503 until it is "
                    "replaced or removed",
                    names_joined(j, paths, ", ").p));
}

void nginx_refuse(struct nginx_reader *r, const char *why)
{
    struct job *j = r->job;
    const struct json *all = json_path(j->object, "metadata.annotations"),
                      *annotation = job_member(r->job, all, r->name);
    const struct restriction found = annotation
                                         ? restriction_of(j->a, job_index(j, all), annotation)
                                         : (struct restriction){.kind = RESTRICTS_ROUTES};
    if (found.locations)
        close_locations(r, found.locations, why);
    if (found.directive.n)
        why = job_text(j, "%s and restricts access with the directive " STR_FMT, why,
                       STR_ARG(found.directive));
    r->out.foreign_patterns |= found.kind == RESTRICTS_BY_PATTERNS;
    switch (found.kind) {
    case RESTRICTS_TO_HTTPS:
        r->out.https_only = true;
        report(r, why, "plain HTTP is redirected to HTTPS in its place");
        break;
    case RESTRICTS_ROUTES:
        nginx_close(r, why);
        break;
    case RESTRICTS_HOSTS:
        r->out.closed = r->out.closed_hosts = true;
        report(r, why,
               "requests get 503 on all paths of its hosts until it is replaced or removed");
        break;
    case RESTRICTS_TO_CANARY:
        r->out.left_out = true;
        report(r, why, "this Ingress gets no requests: use weights in an HTTPRoute");
        break;
    default:
        if (!found.locations && (r->misplaced || is_controller_annotation(str_of(r->name))))
            report(r, why, "it is ignored");
    }
}

bool nginx_take_bool(struct nginx_reader *r, const char *name, bool otherwise)
{
    struct str value = nginx_take(r, name);
    if (str_eq_nocase(value, STR("true")) || str_eq_nocase(value, STR("false")))
        return str_eq_nocase(value, STR("true"));
    if (value.n)
        nginx_refuse(r, "is neither true nor false");
    return otherwise;
}

int64_t nginx_take_number(struct nginx_reader *r, const char *name, int64_t min, int64_t max)
{
    struct str value = nginx_take(r, name);
    int64_t n;
    if (value.n && str_to_i64(value, &n) == 0 && n >= min && n <= max)
        return n;
    if (value.n)
        nginx_refuse(r, job_text(r->job, "is not a number from %ld to %ld", min, max));
    return 0;
}

bool nginx_check_variables(struct nginx_reader *r, struct str text, enum nginx_variables allowed)
{
    struct str literal;
    while (str_split(&text, '$', &literal) && text.p) {
        if (allowed == NGINX_GROUPS && text.n && *text.p >= '1' && *text.p <= '9')
            continue;
        const struct route_variable_use use = route_variable_take(&text);
        if (allowed < NGINX_URL_VARIABLES || use.variable == VARIABLE_UNKNOWN ||
            (allowed == NGINX_URL_VARIABLES &&
             (use.variable == VARIABLE_HEADER || use.variable == VARIABLE_COOKIE)))
            return false;
        r->needs_version_2 |= allowed == NGINX_ALL_VARIABLES && !use.in_version_1;
    }
    return true;
}

struct str nginx_take_text(struct nginx_reader *r, const char *name, enum nginx_variables allowed)
{
    const struct str value = nginx_take(r, name);
    if (is_visible(value) && nginx_check_variables(r, value, allowed))
        return value;
    nginx_refuse(r, "has an unsupported variable, or a character that must be %-encoded");
    return STR("");
}

const char *nginx_take_token(struct nginx_reader *r, const char *name, const char *before,
                             const char *otherwise)
{
    struct str value = nginx_take(r, name);
    if (value.n && !is_token(value))
        nginx_refuse(r, "has a character that is invalid in HTTP");
    return is_token(value) ? job_text(r->job, "%s%s", before, value.p) : otherwise;
}

struct str nginx_take_field(struct nginx_reader *r, const char *name, const char *otherwise)
{
    struct str value = nginx_take(r, name);
    if (!is_field_value(value))
        nginx_refuse(r, "has a character that is invalid in a header");
    return value.n && is_field_value(value) ? value : str_of(otherwise);
}

void nginx_set_list(struct arena *a, struct json *in, const char *member, struct str text)
{
    struct str part;
    while (str_split(&text, ',', &part))
        if (str_trim(part).n)
            json_append(a, json_array_at(a, in, member), json_new_str(a, str_trim(part)));
}

const char *nginx_own_name(struct nginx_reader *r, struct str reference)
{
    const struct str own = str_of(job_text(r->job, "%s/", r->job->namespace));
    return reference.p + (str_starts(reference, own) ? own.n : 0);
}
