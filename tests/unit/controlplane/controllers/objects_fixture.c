/* See objects_fixture.h. */
#include "objects_fixture.h"

enum { ARENA_BYTES = 1 << 20 };

static int revision;

static const char *quoted(struct arena *a, const char *text)
{
    char *copy = arena_strdup(a, text);
    for (char *at = strchr(copy, '\''); at; at = strchr(at, '\''))
        *at = '"';
    return copy;
}

void objects_wait(struct unit_fixture *f, int seconds)
{
    for (int i = 0; i < seconds; i++)
        unit_pass(f, 1000);
    for (int i = 0; i < 4; i++)
        unit_pass(f, 2);
}

void objects_sync(struct unit_fixture *f)
{
    for (int i = 0; i < f->s.count; i++) {
        struct script_call *c = &f->s.calls[i];
        if (c->open && strstr(c->path, "limit=") && !strstr(c->path, "/namespaces/"))
            script_answer(c, 200, "{\"metadata\":{\"resourceVersion\":\"1\"},\"items\":[]}");
    }
    objects_wait(f, 0);
}

void objects_begin(struct unit_fixture *f, ctl_start_fn *start)
{
    revision = 0;
    unit_open(f);
    unit_start(f, start);
    objects_sync(f);
}

void objects_send(struct unit_fixture *f, const char *path, const char *type, const char *format,
                  ...)
{
    struct arena a CLEANUP_ARENA;
    struct json *object = NULL;
    char text[8192];
    va_list args;
    arena_init(&a, ARENA_BYTES);
    va_start(args, format);
    assert_in_range(vsnprintf(text, sizeof text, format, args), 0, sizeof text - 1);
    va_end(args);
    assert_int_equal(json_parse(&a, str_of(quoted(&a, text)), NULL, &object, NULL), 0);
    struct json *meta = json_get(object, "metadata");
    json_set_cstr(&a, meta, "resourceVersion", arena_printf(&a, "%d", 1000 + ++revision));
    if (!json_get(meta, "uid"))
        json_set_str(&a, meta, "uid", json_path_str(meta, "name"));
    CLEANUP_FREE char *json = ctl_text(object);
    struct script_call *c = script_find(&f->s, "GET", arena_printf(&a, "%s?", path));
    if (!c || !strstr(c->path, "watch=1"))
        fail_msg("%s is not watched", path);
    script_head(c, 200);
    script_data(c, arena_printf(&a, "{\"type\":\"%s\",\"object\":%s}\n", type, json));
}

static struct script_call *request(struct unit_fixture *f, const char *method, const char *path)
{
    struct script_call *c = unit_write(f, method, path);
    if (!c)
        fail_msg("no request %s %s", method, path);
    return c;
}

void objects_reply(struct unit_fixture *f, const char *method, const char *path, int status,
                   const char *body)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, ARENA_BYTES);
    script_answer(request(f, method, path), status, quoted(&a, body));
    objects_wait(f, 0);
}

void objects_accept(struct unit_fixture *f, const char *method, const char *path, const char *part)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, ARENA_BYTES);
    const struct script_call *c = request(f, method, path);
    if (!strstr(c->body, quoted(&a, part)))
        fail_msg("%s %s: %s is not in %s", method, path, part, c->body);
    objects_reply(f, method, path, 200, "{}");
}

void objects_define(struct unit_fixture *f, const char *type, const char *more_versions)
{
    objects_change(
        f, OBJECTS_DEFINITIONS, type,
        "{'metadata':{'name':'things.example.com'},'spec':{'group':'example.com','scope':"
        "'Namespaced','names':{'kind':'Thing','plural':'things'},'versions':[{'name':'v1','served':"
        "true,'storage':true}%s]},'status':{'conditions':[{'type':'Established','status':'True'}]}"
        "}",
        more_versions);
    objects_sync(f);
}

void objects_aggregate(struct unit_fixture *f, bool available, const char *verbs)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, ARENA_BYTES);
    objects_change(f, OBJECTS_API_SERVICES, "MODIFIED",
                   "{'metadata':{'name':'v1.wardle.example.com'},'spec':{'group':"
                   "'wardle.example.com','version':'v1','service':{'name':'s'}},'status':{"
                   "'conditions':[{'type':'Available','status':'%s','message':'no endpoints'}]}}",
                   available ? "True" : "False");
    if (!available)
        return;
    objects_reply(
        f, "GET", "/apis/wardle.example.com/v1", 200,
        arena_printf(&a,
                     "{'resources':[{'name':'flunders','kind':'Flunder','namespaced':true,"
                     "'verbs':[%s]},{'name':'flunders/status','verbs':['delete']}]}",
                     verbs));
    objects_sync(f);
}
