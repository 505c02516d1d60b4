/* See gateway_api.h. The notation of types is in gateway_types.h. */
#include "kube/schema/gateway_api.h"

#include <stdlib.h>

#include "kube/schema/gateway_types.h"
#include "lib/base/assert.h"
#include "lib/base/map.h"

#define COLUMN(name, path) "{'name':'" name "','type':'string','jsonPath':'" path "'},"
#define CONDITION(type)    COLUMN(type, ".status.conditions[?(@.type==\\'" type "\\')].status")
#define AGE                "{'name':'Age','type':'date','jsonPath':'.metadata.creationTimestamp'}"
#define DESCRIPTION \
    ",{'name':'Description','type':'string','jsonPath':'.spec.description','priority':1}"
#define ROUTE_COLUMNS COLUMN("Hostnames", ".spec.hostnames") AGE

static const struct row {
    const char *name, *kind, *singular, *short_names, *versions, *status, *columns, *description;
} rows[GATEWAY_API_KINDS] = {
    {"backendtlspolicies." GATEWAY_GROUP, "BackendTLSPolicy", "backendtlspolicy", "'btlspolicy'",
     "v1", "PolicyStatus", AGE, "Makes Gateways connect to a Service by TLS, and verify it."},
    {"gatewayclasses." GATEWAY_GROUP, "GatewayClass", "gatewayclass", "'gc'", "v1 v1beta1",
     "ClassStatus={}",
     COLUMN("Controller", ".spec.controllerName") CONDITION("Accepted") AGE DESCRIPTION,
     "Says which controller serves the Gateways that name it."},
    {"gateways." GATEWAY_GROUP, "Gateway", "gateway", "'gtw'", "v1 v1beta1", "GatewayStatus={}",
     COLUMN("Class", ".spec.gatewayClassName") COLUMN("Address", ".status.addresses[*].value")
         CONDITION("Programmed") AGE,
     "Ports, hosts and certificates to which routes attach."},
    {"grpcroutes." GATEWAY_GROUP, "GRPCRoute", "grpcroute", "", "v1", "RouteStatus", ROUTE_COLUMNS,
     "Leads gRPC calls from a Gateway to Services."},
    {"httproutes." GATEWAY_GROUP, "HTTPRoute", "httproute", "", "v1 v1beta1", "RouteStatus",
     ROUTE_COLUMNS, "Leads HTTP requests from a Gateway to Services."},
    {"referencegrants." GATEWAY_GROUP, "ReferenceGrant", "referencegrant", "'refgrant'",
     "v1beta1 v1", NULL, AGE,
     "Lets objects of other namespaces name Services or Secrets of this one."},
    {"tcproutes." GATEWAY_GROUP, "TCPRoute", "tcproute", "", "v1", "RouteStatus", AGE,
     "Leads the TCP connections of a listener to Services."},
    {"tlsroutes." GATEWAY_GROUP, "TLSRoute", "tlsroute", "", "v1 v1alpha2", "RouteStatus", AGE,
     "Leads TLS connections to Services by their server name."},
    {"udproutes." GATEWAY_GROUP, "UDPRoute", "udproute", "", "v1", "RouteStatus", AGE,
     "Leads the UDP datagrams of a listener to Services."},
};

struct maker {
    struct arena *a;
    struct map made; /* schemas by the names of their types */
};

static struct json *literal(struct arena *a, struct str text)
{
    struct json *j = NULL;
    char quoted[1024];
    ASSERT(text.n <= sizeof quoted);
    for (size_t i = 0; i < text.n; i++)
        quoted[i] = text.p[i] == '\'' ? '"' : text.p[i];
    int rc = json_parse(a, str_make(quoted, text.n), NULL, &j, NULL);
    ASSERT(rc == 0 || rc == -E_NOMEM || a->failed);
    a->failed |= rc < 0;
    return j;
}

/* Another object with the same members, and one more before them. */
static struct json *shared(struct arena *a, const struct json *of, const char *key,
                           struct json *value)
{
    struct json *j = json_new(a, JSON_OBJECT);
    if (value)
        json_set(a, j, key, value);
    if (a->failed)
        return NULL;
    *(value ? &value->next : &j->list.first) = of->list.first;
    j->list.last = of->list.last;
    j->list.count += of->list.count;
    return j;
}

static struct json *schema_of(struct maker *m, struct str type);

static struct json *object_of(struct maker *m, struct str fields)
{
    struct arena *a = m->a;
    struct json *j = literal(a, STR("{'type':'object'}"));
    struct str field, name, type;
    while (str_split(&fields, ' ', &field) && str_split(&field, ':', &name) &&
           str_split(&field, '=', &type)) {
        if (str_ends(name, STR("!")))
            json_append(a, json_array_at(a, j, "required"),
                        json_new_str(a, str_make(name.p, --name.n)));
        struct json *schema =
            shared(a, schema_of(m, type), "default", field.n ? literal(a, field) : NULL);
        json_set_key(a, json_object_at(a, j, "properties"), name, schema);
    }
    return j;
}

static void set_bound(struct arena *a, struct json *schema, const char *keyword, struct str digits)
{
    if (digits.n)
        json_set_i64(a, schema, keyword, strtol(digits.p, NULL, 10));
}

/* After the "[". */
static struct json *array_of(struct maker *m, struct str type)
{
    struct json *j = literal(m->a, STR("{'type':'array'}"));
    struct str key, max, min = {0};
    str_split(&type, ']', &key);
    str_split(&key, ',', &max);
    if (str_find_byte(max, '-') > 0)
        str_split(&max, '-', &min);
    set_bound(m->a, j, "minItems", min);
    set_bound(m->a, j, "maxItems", max);
    json_set(m->a, j, "items", shared(m->a, schema_of(m, type), NULL, NULL));
    if (key.n)
        json_set_cstr(m->a, j, "x-kubernetes-list-type", str_is(key, "*") ? "set" : "map");
    if (key.n && !str_is(key, "*"))
        json_append(m->a, json_array_at(m->a, j, "x-kubernetes-list-map-keys"),
                    json_new_str(m->a, key));
    return j;
}

/* After the "<". */
static struct json *map_of(struct maker *m, struct str type)
{
    struct json *j = literal(m->a, STR("{'type':'object'}"));
    struct str max;
    str_split(&type, '>', &max);
    set_bound(m->a, j, "maxProperties", max);
    json_set(m->a, j, "additionalProperties", shared(m->a, schema_of(m, type), NULL, NULL));
    return j;
}

static void add_rules(struct arena *a, struct json *schema, struct str type)
{
    for (const struct gateway_rule *r = gateway_rules; r->types; r++)
        for (struct str rest = str_of(r->types), name; str_split(&rest, ' ', &name);) {
            if (!str_eq(name, type))
                continue;
            struct json *rule = json_new(a, JSON_OBJECT);
            json_set_cstr(a, rule, "rule", r->rule);
            json_set_cstr(a, rule, "message", r->message);
            json_append(a, json_array_at(a, schema, "x-kubernetes-validations"), rule);
        }
}

static const struct gateway_type *find_type(struct str name)
{
    for (const struct gateway_type *t = gateway_types; t->name && name.n; t++)
        if (t->name[0] == name.p[0] && str_is(name, t->name))
            return t;
    return NULL;
}

static struct json *named_type(struct maker *m, struct str name)
{
    struct json *j = map_get(&m->made, name);
    if (j || m->a->failed)
        return j;
    const struct gateway_type *t = find_type(name);
    ASSERT(t);
    j = schema_of(m, str_of(t->is));
    if (t->pattern)
        json_set_cstr(m->a, j, "pattern", t->pattern);
    for (const struct json *k = t->more ? json_first(literal(m->a, str_of(t->more))) : NULL; k;
         k = k->next)
        json_set_key(m->a, j, k->key, json_clone(m->a, k));
    add_rules(m->a, j, name);
    m->a->failed |= !j || map_set(&m->made, name, j, NULL) < 0;
    return j;
}

static struct json *schema_of(struct maker *m, struct str type)
{
    struct str word;
    if (type.p[0] == '{')
        return literal(m->a, type);
    if (type.p[0] == '[' || type.p[0] == '<')
        return (type.p[0] == '[' ? array_of : map_of)(m, str_make(type.p + 1, type.n - 1));
    if (str_find_byte(type, ':') > 0)
        return object_of(m, type);
    if (str_find_byte(type, '|') < 0)
        return named_type(m, type);
    struct json *j = literal(m->a, STR("{'type':'string'}"));
    while (str_split(&type, '|', &word))
        json_append(m->a, json_array_at(m->a, j, "enum"), json_new_str(m->a, word));
    return j;
}

/* Its spec has the type KIND/VERSION, or else KIND. */
static struct json *version_of(struct maker *m, const struct row *r, struct str name,
                               bool with_schema)
{
    struct arena *a = m->a;
    struct json *v = literal(a, r->status ? STR("{'served':true,'subresources':{'status':{}}}")
                                          : STR("{'served':true}"));
    json_set_str(a, v, "name", name);
    json_set(a, v, "storage", json_new_bool(a, name.p == r->versions));
    if (!with_schema)
        return v;
    const char *own = arena_printf(a, "%s/" STR_FMT, r->kind, STR_ARG(name));
    struct json *root = object_of(
        m, str_of(arena_printf(a, "apiVersion:String kind:String metadata:Object spec!:%s%s%s",
                               find_type(str_of(own)) ? own : r->kind, r->status ? " status:" : "",
                               r->status ? r->status : "")));
    json_set_cstr(a, root, "description", r->description);
    json_set_path(a, v, "schema.openAPIV3Schema", root);
    json_set(a, v, "additionalPrinterColumns",
             literal(a, str_of(arena_printf(a, "[%s]", r->columns))));
    return v;
}

const struct json *gateway_api_definition(struct arena *a, size_t index, bool with_schema)
{
    const struct row *r = &rows[index];
    const char *text = arena_printf(
        a,
        "{'metadata':{'name':'%s'},'spec':{'group':'" GATEWAY_GROUP "','scope':'%s','versions':[],"
        "'names':{'plural':'%.*s','singular':'%s','kind':'%s','listKind':'%sList','shortNames':[%s]"
        ",'categories':['gateway-api']}},"
        "'status':{'conditions':[{'type':'NamesAccepted','status':'True'},{'type':'Established','"
        "status':'True'}]}}",
        r->name, cstr_eq(r->kind, "GatewayClass") ? "Cluster" : "Namespaced",
        (int)strcspn(r->name, "."), r->name, r->singular, r->kind, r->kind, r->short_names);
    struct json *j = literal(a, str_of(text));
    struct maker m = {.a = a};
    struct str versions = str_of(r->versions), name;
    json_set_path(a, j, "status.acceptedNames", json_clone(a, json_path(j, "spec.names")));
    while (str_split(&versions, ' ', &name))
        json_append(a, json_path(j, "spec.versions"), version_of(&m, r, name, with_schema));
    map_done(&m.made, NULL);
    return j;
}

const char *gateway_api_name(size_t index)
{
    return rows[index].name;
}

int gateway_api_find(struct str name)
{
    for (int i = 0; i < GATEWAY_API_KINDS; i++)
        if (str_is(name, rows[i].name))
            return i;
    return -1;
}

bool gateway_address_is_permitted(const struct json *gateway, struct str address)
{
    struct str rest = json_str(json_get(json_path(gateway, "metadata.annotations"),
                                        GATEWAY_PERMITTED_ADDRESSES)),
               one;
    while (address.n && str_split(&rest, ',', &one))
        if (str_eq(one, address))
            return true;
    return false;
}
