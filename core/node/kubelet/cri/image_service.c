/* The CRI ImageService. An image is named by its reference or by a prefix of its ID. */
#include "node/kubelet/context.h"
#include "node/kubelet/cri/cri_int.h"
#include "node/kubelet/images/pulls.h"
#include "node/kubelet/status/register.h"

struct lookup {
    const char *name;
    const char *whole_id; /* of an image whose id begins with the name */
    unsigned matches;
    void (*then)(struct cri_call *c, const struct runtime_image *image); /* if there is one */
};

static void put_image(struct cri_call *c, const struct runtime_image *image,
                      const struct json *config)
{
    struct str rest = json_path_str(config, "config.User"), user = STR("");
    size_t from = buf_len(&c->out);
    int64_t uid;
    proto_put_text(&c->out, 1, image->id);
    proto_put_text(&c->out, 3, image->repo_digest);
    for (const char *const *name = image->names; name && *name; name++)
        if (!cstr_eq(*name, image->repo_digest))
            proto_put_text(&c->out, strchr(*name, '@') ? 3 : 2, *name);
    protowire_put_i64(&c->out, 4, image->size_bytes);
    if (str_split(&rest, ':', &user) && str_to_i64(user, &uid) == 0)
        cri_put_value(&c->out, 5, uid);
    else
        protowire_put_bytes(&c->out, 6, user);
    proto_wrap(&c->out, 1, from);
}

/* ---- finding one ---- */

static void got(void *ctx, const struct runtime_result *r, const struct runtime_image *image)
{
    struct cri_call *c = ctx;
    const struct lookup *l = c->state;
    if (r->rc == 0)
        l->then(c, image);
    else if (r->rc == -E_NOT_FOUND)
        cri_respond(c);
    else
        cri_done(c, r);
}

static void compare_id(void *ctx, const struct runtime_result *r, const struct runtime_image *image)
{
    struct cri_call *c = ctx;
    struct lookup *l = c->state;
    const char *hex = r->rc == 0 ? strchr(image->id, ':') : NULL;
    if (hex && l->name[0] &&
        str_starts(str_of(strchr(l->name, ':') ? image->id : hex + 1), str_of(l->name))) {
        l->matches++;
        l->whole_id = arena_strdup(&c->memory, image->id);
    }
}

static void compared(void *ctx, const struct runtime_result *r)
{
    struct cri_call *c = ctx;
    const struct lookup *l = c->state;
    struct runtime *rt = c->node->runtime;
    if (l->matches > 1)
        cri_fail(c, GRPC_INVALID_ARGUMENT, "%u ids begin with \"%s\"", l->matches, l->name);
    else if (l->whole_id)
        rt->ops->image_get(rt->self, l->whole_id, got, c);
    else
        cri_done(c, r);
}

static void got_by_name(void *ctx, const struct runtime_result *r,
                        const struct runtime_image *image)
{
    struct cri_call *c = ctx;
    struct runtime *rt = c->node->runtime;
    if (r->rc == -E_NOT_FOUND)
        rt->ops->image_list(rt->self, compare_id, compared, c);
    else
        got(c, r, image);
}

/* spec: an ImageSpec. Where there is no such image the response is empty. */
static void look_up(struct cri_call *c, struct str spec,
                    void (*then)(struct cri_call *c, const struct runtime_image *image))
{
    struct runtime *rt = c->node->runtime;
    struct lookup *l = cri_state(c, sizeof *l);
    if (!l)
        return;
    l->name = json_cstr(json_new_str(&c->memory, proto_bytes(spec, 1)));
    l->then = then;
    rt->ops->image_get(rt->self, l->name, got_by_name, c);
}

/* ---- methods ---- */

static void describe(struct cri_call *c, const struct runtime_image *image)
{
    struct arena *a = &c->memory;
    struct json *config = NULL, *info = json_new(a, JSON_OBJECT);
    if (json_parse(a, image->config_json, NULL, &config, NULL) == 0 && proto_u64(c->request, 2))
        json_set_cstr(a, info, "info",
                      arena_printf(a, "{\"imageSpec\":" STR_FMT "}", STR_ARG(image->config_json)));
    put_image(c, image, config);
    proto_put_map(&c->out, 2, info);
    cri_respond(c);
}

void cri_image_status(struct cri_call *c)
{
    look_up(c, proto_bytes(c->request, 1), describe);
}

static void list_one(void *ctx, const struct runtime_result *r, const struct runtime_image *image)
{
    if (r->rc == 0)
        put_image(ctx, image, NULL);
}

void cri_list_images(struct cri_call *c)
{
    struct runtime *rt = c->node->runtime;
    struct str spec = proto_bytes(proto_bytes(c->request, 1), 1);
    if (proto_bytes(spec, 1).n)
        look_up(c, spec, describe);
    else
        rt->ops->image_list(rt->self, list_one, cri_done, c);
}

static void changed(void *ctx, const struct runtime_result *r)
{
    struct cri_call *c = ctx;
    node_images_refresh(c->node->images);
    cri_done(c, r);
}

static void pulled(void *ctx, const struct runtime_result *r, const struct runtime_image *image)
{
    struct cri_call *c = ctx;
    if (r->rc == 0)
        proto_put_text(&c->out, 1, image->id);
    changed(c, r);
}

void cri_pull_image(struct cri_call *c)
{
    static const char *const members[] = {
        [1] = "username", "password", "auth", [5] = "identitytoken"};
    struct arena *a = &c->memory;
    struct buf text CLEANUP_BUF = {0};
    struct str auth = proto_bytes(c->request, 2);
    struct json *login = json_new(a, JSON_OBJECT);
    for (uint32_t i = 0; i < sizeof members / sizeof members[0]; i++)
        if (members[i] && proto_bytes(auth, i).n)
            json_set_str(a, login, members[i], proto_bytes(auth, i));
    buf_init(&text, GRPC_MESSAGE_MAX);
    if (json_count(login))
        json_write(&text, login);
    const struct runtime_pull pull = {
        .image = json_cstr(json_new_str(a, proto_bytes(proto_bytes(c->request, 1), 1))),
        .auth_json = buf_str(&text)};
    if (proto_bytes(auth, 6).n)
        cri_fail(c, GRPC_UNIMPLEMENTED,
                 "registry_token is not supported: give a password or an identity token");
    else
        pulls_begin(c->node->pulls, &pull, pulled, c);
}

static void remove_found(struct cri_call *c, const struct runtime_image *image)
{
    struct runtime *rt = c->node->runtime;
    rt->ops->image_remove(rt->self, image->id, changed, c);
}

void cri_remove_image(struct cri_call *c)
{
    look_up(c, proto_bytes(c->request, 1), remove_found);
}

static void add_size(void *ctx, const struct runtime_result *r, const struct runtime_image *image)
{
    const struct cri_call *c = ctx;
    int64_t *sum = c->state;
    *sum += r->rc == 0 ? image->size_bytes : 0;
}

static void summed(void *ctx, const struct runtime_result *r)
{
    struct cri_call *c = ctx;
    const int64_t *sum = c->state;
    size_t from = buf_len(&c->out);
    proto_put_text(&c->out, 1, arena_printf(&c->memory, "%s/images", c->node->o.data_dir));
    proto_wrap(&c->out, 2, from);
    protowire_put_i64(&c->out, 1, loop_realtime_ns(c->node->loop));
    cri_put_value(&c->out, 3, *sum);
    proto_wrap(&c->out, 1, from);
    cri_done(c, r);
}

void cri_image_fs(struct cri_call *c)
{
    struct runtime *rt = c->node->runtime;
    if (cri_state(c, sizeof(int64_t)))
        rt->ops->image_list(rt->self, add_size, summed, c);
}
