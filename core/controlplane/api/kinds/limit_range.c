/* LimitRange: what is not said follows from what is (pkg/apis/core/v1/defaults.go). */
#include "controlplane/api/kinds/kinds.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_index.h"
#include "lib/codec/names.h"
#include "lib/codec/quantity.h"
#include "kube/quota/quota.h"

static void fill(struct arena *a, struct json *item, const char *part, const char *from)
{
    if (json_count(json_get(item, from)))
        json_add_missing(a, json_object_at(a, item, part), json_get(item, from));
}

/* One without a name gets one that nobody else has. */
static void set_name(struct write *w)
{
    char uuid[37];
    if (!w->is_create || w->name.n || json_path_str(w->object, "metadata.generateName").n)
        return;
    crypto_uuid(uuid);
    w->name = str_of(arena_strdup(w->a, uuid));
    json_set_str(w->a, json_object_at(w->a, w->object, "metadata"), "name", w->name);
}

static void set_defaults(struct write *w)
{
    set_name(w);
    for (struct json *l = json_first(json_path(w->object, "spec.limits")); l; l = l->next) {
        if (!str_is(json_path_str(l, "type"), "Container"))
            continue;
        fill(w->a, l, "default", "max");
        fill(w->a, l, "defaultRequest", "default");
        fill(w->a, l, "defaultRequest", "min");
    }
}

static bool read_quantity(const struct json *q, struct quantity *ret)
{
    return q && quantity_parse(json_str(q), ret, NULL) == 0;
}

/* What may not be above what, and where and with which of the two values that is told. */
struct order {
    const char *low, *high, *at, *text;
    bool tell_high;
};

static void check_order(struct field_errors *e, const struct field *f, const struct order *o,
                        const struct json *lower, const struct json *higher)
{
    const struct str key = lower->key;
    struct quantity low, high;
    char lt[QUANTITY_TEXT], ht[QUANTITY_TEXT], text[256];
    if (!read_quantity(lower, &low) || !read_quantity(higher, &high) ||
        quantity_cmp(&low, &high) <= 0)
        return;
    quantity_format(&low, lt);
    quantity_format(&high, ht);
    char low_name[32], high_name[32];
    ptrdiff_t comma = str_find_byte(str_of(o->text), ',');
    STR_MUST_COPY(low_name, sizeof low_name, str_make(o->text, (size_t)comma));
    STR_MUST_COPY(high_name, sizeof high_name, str_of(o->text + comma + 1));
    str_shorten_format(text, sizeof text, "%s value %s is greater than %s value %s", low_name, lt, high_name,
                       ht);
    field_invalid_str(e, FIELD_KEY(FIELD(f, o->at), key), str_of(o->tell_high ? ht : lt), text);
}

static void check_ratio(struct field_errors *e, const struct field *f, const struct json *given)
{
    struct quantity ratio, one = quantity_from_i64(1, QUANTITY_DECIMAL_SI);
    char text[QUANTITY_TEXT];
    if (!read_quantity(given, &ratio) || quantity_cmp(&ratio, &one) >= 0)
        return;
    quantity_format(&ratio, text);
    field_invalid_str(e, FIELD_KEY(FIELD(f, "maxLimitRequestRatio"), given->key), str_of(text),
                      arena_printf(e->arena, "ratio %s is less than 1", text));
}

static void check_item(struct field_errors *e, const struct field *f, const struct json *item)
{
    static const char *const parts[] = {"max", "min", "default", "defaultRequest",
                                        "maxLimitRequestRatio"};
    static const struct order orders[] = {
        {"min", "max", "min", "min,max", false},
        {"min", "defaultRequest", "defaultRequest", "min,default request", true},
        {"defaultRequest", "max", "defaultRequest", "default request,max", false},
        {"defaultRequest", "default", "defaultRequest", "default request,default limit", false},
        {"min", "default", "default", "min,default", false},
        {"default", "max", "default", "default,max", true},
    };
    bool container = str_is(json_path_str(item, "type"), "Container");
    for (size_t i = 2; i < 4 && !container; i++)
        if (json_count(json_get(item, parts[i])) && str_is(json_path_str(item, "type"), "Pod"))
            field_forbidden(e, FIELD(f, parts[i]), "may not be specified when `type` is 'Pod'");
    if (str_is(json_path_str(item, "type"), "PersistentVolumeClaim") &&
        !json_path(item, "min.storage") && !json_path(item, "max.storage"))
        field_required(e, FIELD(f, "limits"),
                       "either minimum or maximum storage value is required, but neither was "
                       "provided");
    for (size_t i = 0; i < sizeof orders / sizeof orders[0]; i++) {
        CLEANUP_JSON_INDEX struct json_index higher = json_index_of(json_get(item, orders[i].high));
        for (const struct json *q = json_first(json_get(item, orders[i].low)); q; q = q->next)
            check_order(e, f, &orders[i], q, json_index_get(&higher, q->key));
    }
    for (const struct json *q = json_first(json_get(item, parts[4])); q; q = q->next)
        check_ratio(e, f, q);
}

/* No pod could reach a ratio above max / min. */
static void check_ratio_bounds(struct field_errors *e, const struct field *f, const struct json *item)
{
    CLEANUP_JSON_INDEX struct json_index minima = json_index_of(json_get(item, "min"));
    CLEANUP_JSON_INDEX struct json_index maxima = json_index_of(json_get(item, "max"));
    struct quantity ratio, min, max;
    for (const struct json *q = json_first(json_get(item, "maxLimitRequestRatio")); q; q = q->next)
        if (read_quantity(q, &ratio) && read_quantity(json_index_get(&minima, q->key), &min) &&
            read_quantity(json_index_get(&maxima, q->key), &max) && min.nano &&
            (double)ratio.nano / 1e9 > (double)max.nano / (double)min.nano)
            field_invalid(e, FIELD_KEY(FIELD(f, "maxLimitRequestRatio"), q->key), q, "must not be greater than max/min");
}

static void check_name(struct field_errors *e, const struct field *f, struct str name, bool of_containers)
{
    field_check_name(e, f, name, names_qualified);
    if (str_find_byte(name, '/') >= 0)
        return;
    if (!quota_name_resource(name))
        field_invalid_str(e, f, name, "must be a standard resource type or fully qualified");
    else if (of_containers && !str_is(name, "cpu") && !str_is(name, "memory") && !str_is(name, "ephemeral-storage") &&
             !str_starts(name, STR("hugepages-")))
        field_invalid_str(e, f, name, "must be a standard resource for containers");
}

/* The rules that an object of an earlier release may break. */
static void check_newer_rules(struct field_errors *e, const struct field *f, const struct json *item)
{
    const struct str type = json_path_str(item, "type");
    const bool pod = str_is(type, "Pod");
    for (const struct json *part = json_first(item); part; part = part->next) {
        if (!json_is(part, JSON_OBJECT) || (pod && str_starts(part->key, STR("default"))))
            continue;
        for (const struct json *q = json_first(part); q; q = q->next)
            check_name(e, FIELD_KEY(FIELD(f, part->key.p), q->key), q->key, pod || str_is(type, "Container"));
    }
    check_ratio_bounds(e, f, item);
}

static bool stored_follows_newer_rules(struct write *w)
{
    struct field_errors found = {.arena = w->a};
    for (const struct json *l = json_first(json_path(w->old, "spec.limits")); l; l = l->next)
        check_newer_rules(&found, NULL, l);
    return !found.count;
}

/* A type of this API, or somebody's own with a domain. */
static void check_type(struct field_errors *e, const struct field *f, struct str type)
{
    static const char *const types[] = {"Pod", "Container", "PersistentVolumeClaim"};
    size_t i = 0;
    field_check_name(e, f, type, names_qualified);
    while (i < 3 && !str_is(type, types[i]))
        i++;
    if (i == 3 && !names_qualified(type) && str_find_byte(type, '/') < 0)
        field_invalid_str(e, f, type, "must be a standard limit type or fully qualified");
}

static void validate(struct write *w)
{
    const struct field *f = FIELD(FIELD(NULL, "spec"), "limits");
    CLEANUP_JSON_INDEX struct json_index seen = json_index_of(json_new(w->a, JSON_OBJECT));
    const bool strict = stored_follows_newer_rules(w);
    int64_t i = 0;
    for (const struct json *l = json_first(json_path(w->object, "spec.limits")); l;
         l = l->next, i++) {
        struct str type = json_path_str(l, "type");
        check_type(&w->errors, FIELD(FIELD_AT(f, i), "type"), type);
        if (json_index_get(&seen, type))
            field_duplicate(&w->errors, FIELD(FIELD_AT(f, i), "type"), type);
        json_index_set(&seen, w->a, type, json_new(w->a, JSON_NULL));
        check_item(&w->errors, FIELD_AT(f, i), l);
        if (strict)
            check_newer_rules(&w->errors, FIELD_AT(f, i), l);
    }
}

const struct kind kind_limit_range = {
    .group = "",
    .resource = "limitranges",
    .flags = KIND_CREATE_ON_UPDATE,
    .set_defaults = set_defaults,
    .validate = validate,
};
