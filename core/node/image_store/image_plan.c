/* IMAGE_FOUND as a plan. What a role says is checked like any stranger's word. */
#include "lib/base/field.h"
#include "lib/base/str_list.h"
#include "node/image_store/image_msg.h"
#include "node/image_store/images_int.h"
#include "lib/port/crypto.h"
#include "lib/port/fd.h"
#include "lib/port/hash/sha512.h"

void image_plan_free(struct image_plan *p)
{
    if (!p)
        return;
    str_list_free(p->names);
    for (size_t i = 0; i < LIMIT_IMAGE_LAYERS; i++)
        fd_close(p->layer_fds[i]);
    str_list_free(p->repo_digests);
    mem_free(p->config);
    mem_free(p);
}

static int spell_digest(char *to, struct str raw)
{
    memcpy(to, raw.n == SHA256_BYTES ? "sha256:" : "sha512:", sizeof "sha256:");
    hex_encode(to + strlen(to), raw.p, raw.n);
    return 0;
}

static int take_field(struct image_plan *p, uint8_t tag, struct str bytes)
{
    switch (tag) {
    case IMAGE_TAG_NAME: return str_list_add(&p->names, bytes);
    case IMAGE_TAG_RAW_DIFF_ID:
        return p->layer_count < LIMIT_IMAGE_LAYERS && bytes.n == SHA256_BYTES
                   ? spell_digest(p->diff_ids[p->layer_count++], bytes) : -E_SYNTAX;
    case IMAGE_TAG_RAW_DIGEST:
        return p->digest_count < LIMIT_IMAGE_LAYERS && (bytes.n == SHA256_BYTES || bytes.n == SHA512_BYTES)
                   ? spell_digest(p->digests[p->digest_count++], bytes) : -E_SYNTAX;
    case IMAGE_TAG_LAYER_SIZE:
        if (!p->digest_count || field_u64(bytes) > INT64_MAX)
            return -E_SYNTAX;
        p->sizes[p->digest_count - 1] = field_u64(bytes);
        return 0;
    case IMAGE_TAG_ENDPOINT: p->endpoint = field_u64(bytes); return 0;
    case IMAGE_TAG_ID:
        return image_digest_ok(bytes) && str_copy(p->id, sizeof p->id, bytes) ? 0 : -E_SYNTAX;
    case IMAGE_TAG_REPO_DIGEST: return str_list_add(&p->repo_digests, bytes);
    case IMAGE_TAG_LOGIN: p->login = field_u64(bytes); return 0;
    default: return 0;
    }
}

/* The configuration must be what the image's id says. */
static int take_config(struct image_plan *p, int fd)
{
    const int64_t size = fd < 0 ? 0 : fd_size(fd);
    uint8_t digest[SHA256_BYTES];
    char hex[SHA256_HEX];
    if (size <= 0 || size > IMAGES_CONFIG_BYTES)
        return -E_SYNTAX;
    p->config_bytes = (size_t)size;
    p->config = mem_alloc(p->config_bytes + 1);
    if (!p->config)
        return -E_NOMEM;
    if (fd_read_at(fd, 0, p->config, p->config_bytes) != size)
        return -E_SYNTAX;
    p->config[p->config_bytes] = 0;
    sha256_of(str_make(p->config, p->config_bytes), digest);
    hex_encode(hex, digest, sizeof digest);
    return strcmp(hex, p->id + 7) == 0 ? 0 : -E_CORRUPT;
}

int image_plan_take(struct imsg_in *m, struct image_plan **ret_plan, struct err *err)
{
    struct imsg_cursor at = {0};
    struct str bytes;
    uint8_t tag;
    uint64_t size = 0;
    struct image_plan *p = mem_zalloc(sizeof *p);
    if (!p)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = (p->names = str_list_new()) && (p->repo_digests = str_list_new()) ? 0 : -E_NOMEM;
    for (size_t i = 0; i < LIMIT_IMAGE_LAYERS; i++)
        p->layer_fds[i] = -1;
    while (rc == 0 && imsg_next(m, &at, &tag, &bytes))
        rc = take_field(p, tag, bytes);
    if (rc == 0 && (!p->id[0] || (p->digest_count && p->digest_count != p->layer_count)))
        rc = -E_SYNTAX;
    if (imsg_get_u64(m, IMAGE_TAG_SIZE, &size) && size > INT64_MAX)
        rc = -E_SYNTAX;
    p->size_bytes = (int64_t)size;
    if (rc == 0) {
        int fd = imsg_take_fd(m);
        rc = take_config(p, fd);
        fd_close(fd);
    }
    if (rc < 0) {
        image_plan_free(p);
        return err_set(err, -rc, "invalid image metadata: %s", err_text(rc));
    }
    *ret_plan = p;
    return 0;
}
