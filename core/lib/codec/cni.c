/* See cni.h. */
#include "lib/codec/cni.h"

#include <cJSON.h>

/* Our own members of an attachment. */
#define ARGS         "keelson.dev/args"
#define CAPABILITIES "keelson.dev/capabilities"
#define RESULT       "keelson.dev/result"

enum { V0_3_0, V0_3_1, V0_4_0, V1_0_0, V1_1_0, VERSIONS };
static const char *const versions[VERSIONS] = {"0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"};

struct cni_chain {
    cJSON *root, *plugins;
    int version;
};

static cJSON *get(const cJSON *object, const char *key)
{
    return cJSON_IsObject(object) ? cJSON_GetObjectItemCaseSensitive(object, key) : NULL;
}

static const char *text_of(const cJSON *j)
{
    return cJSON_IsString(j) ? j->valuestring : "";
}

/* Takes the value, which may be NULL because an allocation failed. */
static bool set(cJSON *object, const char *key, cJSON *value)
{
    while (get(object, key))
        cJSON_DeleteItemFromObjectCaseSensitive(object, key);
    if (cJSON_AddItemToObject(object, key, value))
        return true;
    cJSON_Delete(value);
    return false;
}

static cJSON *parse_object(struct str text, struct err *err)
{
    const char *end = text.p;
    cJSON *j = cJSON_ParseWithLengthOpts(text.p, text.n, &end, false);
    if (cJSON_IsObject(j))
        return j;
    cJSON_Delete(j);
    err_set(err, E_SYNTAX, "not a JSON object (at byte %td)", end - text.p);
    return NULL;
}

static void print(const cJSON *j, struct buf *out)
{
    char *text = cJSON_PrintUnformatted(j);
    out->failed |= !text;
    buf_append_str(out, str_of(text));
    cJSON_free(text);
}

const char *cni_verb_name(enum cni_verb verb)
{
    static const char *const names[] = {"ADD", "DEL", "CHECK", "GC", "STATUS"};
    return names[verb];
}

/* ---- the chain ---- */

static int check_name(const cJSON *object, const char *key, struct err *err)
{
    const char *name = text_of(get(object, key));
    return name[0] && name[0] != '.' && !strchr(name, '/')
               ? 0
               : err_set(err, E_SYNTAX, "\"%s\" is required and must not be a path", key);
}

static int newest_version(const cJSON *root)
{
    const cJSON *j, *list = get(root, "cniVersions");
    int v = VERSIONS;
    while (--v >= 0 && !cstr_eq(text_of(get(root, "cniVersion")), versions[v]))
        for (j = list ? list->child : NULL; j; j = j->next)
            if (cstr_eq(text_of(j), versions[v]))
                return v;
    return v;
}

static int read_chain(struct cni_chain *c, struct str text, struct err *err)
{
    if (!(c->root = parse_object(text, err)))
        return -E_SYNTAX;
    if ((c->version = newest_version(c->root)) < 0)
        return err_set(err, E_UNSUPPORTED, "\"cniVersion\" must be between 0.3.0 and 1.1.0");
    int rc = check_name(c->root, "name", err);
    if (rc == 0 && !(c->plugins = get(c->root, "plugins"))) {
        if (!(c->plugins = cJSON_AddArrayToObject(c->root, "plugins")))
            return -E_NOMEM;
        return get(c->root, "type") ? cni_chain_append(c, text, err) : 0;
    }
    if (rc == 0 && !cJSON_IsArray(c->plugins))
        return err_set(err, E_SYNTAX, "\"plugins\" must be a list");
    for (const cJSON *j = rc == 0 ? c->plugins->child : NULL; j && rc == 0; j = j->next)
        rc = check_name(j, "type", err);
    return rc;
}

int cni_chain_parse(struct str text, struct cni_chain **ret_chain, struct err *err)
{
    struct cni_chain *c = mem_zalloc(sizeof *c);
    int rc = c ? read_chain(c, text, err) : -E_NOMEM;
    if (rc < 0)
        cni_chain_free(c);
    else
        *ret_chain = c;
    return rc;
}

void cni_chain_free(struct cni_chain *c)
{
    if (c)
        cJSON_Delete(c->root);
    mem_free(c);
}

void cni_chain_write(const struct cni_chain *c, struct buf *out)
{
    print(c->root, out);
}

const char *cni_chain_folder(const struct cni_chain *c)
{
    return cJSON_IsTrue(get(c->root, "loadOnlyInlinedPlugins")) ? NULL
                                                                : text_of(get(c->root, "name"));
}

int cni_chain_append(struct cni_chain *c, struct str plugin, struct err *err)
{
    cJSON *j = parse_object(plugin, err);
    int rc = j ? check_name(j, "type", err) : -E_SYNTAX;
    if (rc < 0)
        cJSON_Delete(j);
    else
        cJSON_AddItemToArray(c->plugins, j);
    return rc;
}

int cni_chain_count(const struct cni_chain *c)
{
    return cJSON_GetArraySize(c->plugins);
}

const char *cni_chain_type(const struct cni_chain *c, int plugin)
{
    return text_of(get(cJSON_GetArrayItem(c->plugins, plugin), "type"));
}

bool cni_chain_has(const struct cni_chain *c, enum cni_verb verb)
{
    switch (verb) {
    case CNI_CHECK:
        return c->version >= V0_4_0 && !cJSON_IsTrue(get(c->root, "disableCheck"));
    case CNI_GC:
        return c->version >= V1_1_0 && !cJSON_IsTrue(get(c->root, "disableGC"));
    case CNI_STATUS:
        return c->version >= V1_1_0;
    default:
        return true;
    }
}

static bool declares(const cJSON *plugin, const char *capability)
{
    return cJSON_IsTrue(get(get(plugin, "capabilities"), capability));
}

int cni_chain_bind(struct cni_chain *c, const char *args, struct str capabilities, struct err *err)
{
    const cJSON *j = c->plugins->child;
    if (!set(c->root, ARGS, cJSON_CreateString(args)) ||
        !set(c->root, CAPABILITIES, parse_object(capabilities, err)))
        return -E_SYNTAX;
    while (j && !declares(j, "bandwidth"))
        j = j->next;
    if (!j && get(get(c->root, CAPABILITIES), "bandwidth"))
        return err_set(err, E_UNSUPPORTED, "no plugin has the capability \"bandwidth\"");
    return 0;
}

const char *cni_chain_args(const struct cni_chain *c)
{
    return text_of(get(c->root, ARGS));
}

/* ---- calls ---- */

static bool put_capabilities(cJSON *request, const cJSON *offered)
{
    bool good = true;
    for (const cJSON *j = cJSON_IsObject(offered) ? offered->child : NULL; j; j = j->next) {
        if (!declares(request, j->string))
            continue;
        if (!cJSON_IsObject(get(request, "runtimeConfig")))
            good &= set(request, "runtimeConfig", cJSON_CreateObject());
        good &= set(get(request, "runtimeConfig"), j->string, cJSON_Duplicate(j, true));
    }
    cJSON_DeleteItemFromObjectCaseSensitive(request, "capabilities");
    return good;
}

static bool put_valid(cJSON *request, struct str ids)
{
    cJSON *list = cJSON_CreateArray();
    char id[256];
    struct str line;
    bool good = set(request, "cni.dev/valid-attachments", list);
    while (good && str_split(&ids, '\n', &line) && line.n) {
        cJSON *one = cJSON_CreateObject();
        good = cJSON_AddItemToArray(list, one) && str_copy(id, sizeof id, line) &&
               cJSON_AddStringToObject(one, "containerID", id) &&
               cJSON_AddStringToObject(one, "ifname", "eth0");
    }
    return good;
}

void cni_request(const struct cni_chain *c, int plugin, enum cni_verb verb, struct str valid,
                 struct buf *out)
{
    cJSON *request = cJSON_Duplicate(cJSON_GetArrayItem(c->plugins, plugin), true);
    bool good = set(request, "cniVersion", cJSON_CreateString(versions[c->version])) &&
                set(request, "name", cJSON_Duplicate(get(c->root, "name"), false)) &&
                put_capabilities(request, get(c->root, CAPABILITIES));
    if (good && verb == CNI_GC)
        good = put_valid(request, valid);
    else if (good && cni_result_given(c) && (verb == CNI_ADD || c->version >= V0_4_0))
        good = set(request, "prevResult", cJSON_Duplicate(get(c->root, RESULT), true));
    out->failed |= !good;
    print(request, out);
    cJSON_Delete(request);
}

int cni_result_take(struct cni_chain *c, struct str answer, struct err *err)
{
    return set(c->root, RESULT, parse_object(answer, err)) ? 0
                                                           : err_wrap(err, -E_SYNTAX, "its output");
}

bool cni_result_given(const struct cni_chain *c)
{
    return get(c->root, RESULT) != NULL;
}

void cni_result_addresses(const struct cni_chain *c, struct buf *out)
{
    const cJSON *result = get(c->root, RESULT), *ips = get(result, "ips");
    for (const cJSON *j = ips ? ips->child : NULL; j; j = j->next) {
        const cJSON *at = get(j, "interface");
        const cJSON *link = at ? cJSON_GetArrayItem(get(result, "interfaces"), at->valueint) : NULL;
        if (!link || cstr_eq(text_of(get(link, "name")), "eth0"))
            buf_printf(out, "%s\n", text_of(get(j, "address")));
    }
}

int cni_failure(struct str answer, struct err *err)
{
    cJSON *j = parse_object(answer, NULL);
    const char *details = text_of(get(j, "details"));
    if (get(j, "code"))
        err_set(err, E_UNAVAILABLE, "%s%s%s (code %d)", text_of(get(j, "msg")),
                details[0] ? "; " : "", details, get(j, "code")->valueint);
    else
        err_set(err, E_UNAVAILABLE, "it failed: " STR_FMT, STR_ARG(str_trim(answer)));
    cJSON_Delete(j);
    return -E_UNAVAILABLE;
}
