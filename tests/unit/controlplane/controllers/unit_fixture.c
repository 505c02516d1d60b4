/* See unit_fixture.h. */
#include "unit_fixture.h"

void unit_open(struct unit_fixture *f)
{
    memset(f, 0, sizeof *f);
    script_init(&f->s);
    f->s.now_ns = 1700000000LL * 1000000000;
    assert_int_equal(cache_set_new(&f->s.client, &f->caches), 0);
    f->ctl = (struct ctl){.client = &f->s.client, .caches = f->caches, .cluster = &cluster_net_default};
    list_init(&f->ctl.units);
    prng_init(&f->ctl.prng, 1);
}

void unit_start(struct unit_fixture *f, ctl_start_fn *start)
{
    assert_int_equal(start(&f->ctl), 0);
    script_turn(&f->s, 1);
}

void unit_pass(struct unit_fixture *f, int64_t ms)
{
    script_turn(&f->s, ms);
    for (int i = 0; i < f->s.count; i++) {
        struct script_call *c = &f->s.calls[i];
        size_t n = strlen(f->events);
        if (!c->open || !strcmp(c->method, "GET") || !strcmp(c->method, "DELETE") || !strstr(c->path, "/events"))
            continue;
        snprintf(f->events + n, sizeof f->events - n, "%s\n", c->body);
        script_answer(c, 201, "{}");
    }
    script_turn(&f->s, 1);
}

void unit_close(struct unit_fixture *f)
{
    while (!list_empty(&f->ctl.units)) {
        struct ctl_unit *u = LIST_FIRST(&f->ctl.units, struct ctl_unit, link);
        list_remove(&u->link);
        for (size_t i = 0; i < u->listener_count; i++)
            cache_unlisten(u->listeners[i]);
        controller_free(u->controller);
        if (u->done)
            u->done(u);
        mem_free(u);
    }
    cache_set_free(f->caches);
    script_done(&f->s);
}

void unit_list(struct unit_fixture *f, const char *path, int revision, const char *items)
{
    static char text[64 * 1024];
    struct script_call *c = script_find(&f->s, "GET", path);
    assert_non_null(c);
    assert_null(strstr(c->path, "watch=1"));
    snprintf(text, sizeof text,
             "{\"kind\":\"List\",\"apiVersion\":\"v1\",\"metadata\":{\"resourceVersion\":\"%d\"},\"items\":[%s]}",
             revision, items);
    script_answer(c, 200, text);
    unit_pass(f, 1);
    unit_pass(f, 1);
}

void unit_list_large(struct unit_fixture *f, const char *path, const char *item, int count, size_t bytes)
{
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, 256 << 20);
    buf_puts(&text, "{\"kind\":\"List\",\"apiVersion\":\"v1\",\"metadata\":{\"resourceVersion\":\"100\"},\"items\":[");
    for (int i = 0; i < count; i++) {
        buf_puts(&text, i ? "," : "");
        for (const char *c = item; *c; c++) {
            if (*c == '#')
                buf_put_i64(&text, i);
            else if (*c != '@')
                buf_putc(&text, *c);
            for (size_t n = 0; *c == '@' && n < bytes; n += 4)
                buf_puts(&text, n ? ",\"a\"" : "\"a\"");
        }
    }
    buf_puts(&text, "]}");
    script_answer(script_find(&f->s, "GET", path), 200, buf_cstr(&text));
    unit_pass(f, 1);
    unit_pass(f, 1);
}

void unit_event(struct unit_fixture *f, const char *path, const char *type, const char *object)
{
    static char text[64 * 1024];
    struct script_call *c = script_find(&f->s, "GET", path);
    assert_non_null(c);
    assert_non_null(strstr(c->path, "watch=1"));
    snprintf(text, sizeof text, "{\"type\":\"%s\",\"object\":%s}\n", type, object);
    script_head(c, 200);
    script_data(c, text);
    unit_pass(f, 1);
    unit_pass(f, 1);
}

struct script_call *unit_write(struct unit_fixture *f, const char *method, const char *path)
{
    return script_find(&f->s, method, path);
}
