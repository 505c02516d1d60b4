/*
 * Groups below k8s.io and kubernetes.io belong to the community: a definition there says in an
 * annotation where it was approved, or that it was not.
 */
#include "controlplane/api/crd/definition.h"

#define ANNOTATION "api-approved.kubernetes.io"

static const char condition[] = "KubernetesAPIApprovalPolicyConformant";

enum approval { MISSING, UNAPPROVED, APPROVED, UNCLEAR };

static bool is_guarded(const struct json *object)
{
    struct str group = json_path_str(object, "spec.group");
    return str_is(group, "k8s.io") || str_is(group, "kubernetes.io") ||
           str_ends(group, STR(".k8s.io")) || str_ends(group, STR(".kubernetes.io"));
}

static struct str said_by(const struct json *object)
{
    return json_str(json_get(json_path(object, "metadata.annotations"), ANNOTATION));
}

static enum approval approval_of(const struct json *object)
{
    struct str text = said_by(object);
    ptrdiff_t host = str_find(text, STR("://"));
    if (!text.n)
        return MISSING;
    if (str_starts(text, STR("unapproved")))
        return UNAPPROVED;
    return host > 0 && (size_t)host + 3 < text.n && text.p[host + 3] != '/' ? APPROVED : UNCLEAR;
}

/* What it was when it was taken it may stay. */
void definition_check_approval(struct write *w)
{
    static const char see[] = "see https://github.com/kubernetes/enhancements/pull/1111",
                      needs[] = "protected groups must have approval annotation \"" ANNOTATION "\"";
    const struct field *at =
        FIELD_KEY(FIELD(FIELD(NULL, "metadata"), "annotations"), STR(ANNOTATION));
    enum approval now = approval_of(w->object);
    if (!is_guarded(w->object) || (w->old && approval_of(w->old) == now))
        return;
    if (now == MISSING)
        field_required(&w->errors, at, arena_printf(w->a, "%s, %s", needs, see));
    else if (now == UNCLEAR)
        field_invalid_str(&w->errors, at, said_by(w->object),
                          arena_printf(w->a,
                                       "%s with either a URL or a reason starting with "
                                       "\"unapproved\", %s",
                                       needs, see));
}

void definition_tell_approval(struct write *w)
{
    struct str text = said_by(w->object);
    enum approval now = approval_of(w->object);
    const char *message =
        now == APPROVED ? arena_printf(w->a, "approved in " STR_FMT, STR_ARG(text))
                        : arena_printf(w->a, "not approved: \"" STR_FMT "\"", STR_ARG(text));
    if (is_guarded(w->object) && (now == APPROVED || now == UNAPPROVED))
        definition_set_condition(w, condition, now == APPROVED,
                                 now == APPROVED ? "ApprovedAnnotation" : "UnapprovedAnnotation",
                                 message ? message : "");
}
