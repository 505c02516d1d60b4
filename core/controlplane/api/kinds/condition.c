/* Lists of metav1.Condition, as upstream's apimachinery/pkg/apis/meta/v1/validation. */
#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/kinds/unique.h"
#include "lib/codec/names.h"

enum { REASON_BYTES = 1024, MESSAGE_BYTES = 32 * 1024 };

/* A word with inner commas and colons. */
static bool reason_good(struct str s)
{
    for (size_t i = 0; i < s.n; i++) {
        char c = s.p[i];
        bool letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'), digit = c >= '0' && c <= '9';
        if (!letter && (i == 0 || (!digit && c != '_' && (c != ',' && c != ':'))))
            return false;
        if ((c == ',' || c == ':') && i + 1 == s.n)
            return false;
    }
    return s.n > 0;
}

static void check_condition(struct field_errors *e, const struct field *f, const struct json *c)
{
    static const char *const statuses[] = {"False", "True", "Unknown", NULL};
    struct str status = json_path_str(c, "status"), reason = json_path_str(c, "reason");
    int64_t observed = json_path_i64(c, "observedGeneration", 0);
    field_check_name(e, FIELD(f, "type"), json_path_str(c, "type"), names_qualified);
    if (!str_is(status, "True") && !str_is(status, "False") && !str_is(status, "Unknown"))
        field_unsupported(e, FIELD(f, "status"), status, statuses);
    if (observed < 0)
        field_invalid_int(e, FIELD(f, "observedGeneration"), observed,
                          "must be greater than or equal to zero");
    if (json_absent(json_get(c, "lastTransitionTime")))
        field_required(e, FIELD(f, "lastTransitionTime"), NULL);
    if (!reason.n)
        field_required(e, FIELD(f, "reason"), NULL);
    else if (!reason_good(reason))
        field_invalid_str(e, FIELD(f, "reason"), reason,
                          "a condition reason must start with alphabetic character, optionally "
                          "followed by a string of alphanumeric characters or '_,:', and must end "
                          "with an alphanumeric character or '_' (e.g. 'my_name',  or 'MY_NAME',  or "
                          "'MyName',  or 'ReasonA,ReasonB',  or 'ReasonA:ReasonB', regex used for "
                          "validation is '[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?')");
    if (reason.n > REASON_BYTES)
        field_too_long(e, FIELD(f, "reason"), REASON_BYTES);
    if (json_path_str(c, "message").n > MESSAGE_BYTES)
        field_too_long(e, FIELD(f, "message"), MESSAGE_BYTES);
}

void conditions_validate(struct field_errors *e, const struct field *f, const struct json *list,
                         int64_t most)
{
    struct unique seen CLEANUP_UNIQUE = {0};
    uint32_t i = 0;
    if (most >= 0 && json_count(list) > most)
        field_too_many(e, f, json_count(list), most);
    for (const struct json *c = json_first(list); c; c = c->next, i++) {
        if (!unique_add(e->arena, &seen, json_path_str(c, "type")))
            field_duplicate(e, FIELD(FIELD_AT(f, i), "type"), json_path_str(c, "type"));
        check_condition(e, FIELD_AT(f, i), c);
    }
}
