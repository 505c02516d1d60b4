/* Serializes a configuration, from the sandboxed child that parses it to the supervisor. See
 * config.h. */
#include "lib/base/field.h"
#include "lib/port/file.h"
#include "machine/config/config_keys.h"

enum {
    TAG_KEPT = TAG_STEP_FIRST, /* one for each row that has a member and is no secret, in the
                                  table's order */
    TAG_SECRET,                /* one byte, the enum role_socket of the next descriptor */
    TAG_HAS_KERNEL,
    TAG_HAS_FIREWALL,
    TAG_NO_WATCHDOG,
};

/* The first row from k on whose member is in the message; the table's end when there is none. */
static const struct config_key *next_kept(const struct config_key *k)
{
    while (k->path && (!k->size || k->secret))
        k++;
    return k;
}

void config_put(struct imsg_out *m, const struct config *c)
{
    for (const struct config_key *k = next_kept(config_keys); k->path; k = next_kept(k + 1)) {
        const void *member = (const char *)c + k->offset;
        switch (k->type) {
        case CONFIG_BOOL:
            imsg_put_cstr(m, TAG_KEPT, *(const bool *)member ? "1" : "");
            break;
        case CONFIG_INTEGER:
        case CONFIG_BYTES:
            imsg_put_u64(m, TAG_KEPT, *(const uint64_t *)member);
            break;
        case CONFIG_IP:
        case CONFIG_IP_PORT:
            start_msg_put_addr(m, TAG_KEPT, member);
            break;
        default:
            imsg_put_cstr(m, TAG_KEPT, member);
        }
    }
    imsg_put_cstr(m, TAG_SETTINGS, c->settings);
    if (c->sections.kernel)
        imsg_put(m, TAG_HAS_KERNEL, STR(""));
    if (c->sections.firewall)
        imsg_put(m, TAG_HAS_FIREWALL, STR(""));
    if (c->sections.no_watchdog)
        imsg_put(m, TAG_NO_WATCHDOG, STR(""));
    start_join_put(m, &c->join);
    start_cluster_put(m, &c->cluster);
    config_network_put(m, &c->network);
}

static bool get_kept(const struct config_key *k, struct str bytes, void *member)
{
    switch (k->type) {
    case CONFIG_BOOL:
        *(bool *)member = bytes.n > 0;
        return true;
    case CONFIG_INTEGER:
    case CONFIG_BYTES:
        *(uint64_t *)member = field_u64(bytes);
        return bytes.n == 8 && (!k->max || *(uint64_t *)member <= (uint64_t)k->max);
    case CONFIG_IP:
    case CONFIG_IP_PORT:
        return start_msg_get_addr(bytes, member);
    default:
        return str_copy(member, k->size, bytes);
    }
}

int config_get(const struct imsg_in *m, struct config *c)
{
    const struct config_key *k = next_kept(config_keys);
    struct imsg_cursor at = {0};
    struct str bytes;
    uint8_t tag;
    config_default(c);
    if (!imsg_get(m, TAG_SETTINGS, &bytes) || !str_copy(c->settings, sizeof c->settings, bytes) ||
        !start_join_get(m, &c->join) || config_network_get(m, &c->network) < 0 ||
        !start_cluster_get(m, &c->cluster))
        return -E_SYNTAX;
    c->sections.kernel = imsg_get(m, TAG_HAS_KERNEL, &bytes);
    c->sections.no_watchdog = imsg_get(m, TAG_NO_WATCHDOG, &bytes);
    c->sections.firewall = imsg_get(m, TAG_HAS_FIREWALL, &bytes);
    while (imsg_next(m, &at, &tag, &bytes)) {
        if (tag != TAG_KEPT)
            continue;
        if (!k->path || !get_kept(k, bytes, (char *)c + k->offset))
            return -E_SYNTAX;
        k = next_kept(k + 1);
    }
    return k->path ? -E_SYNTAX : 0;
}

int config_put_secrets(struct imsg_out *m, const struct config *c, struct err *err)
{
    for (const struct config_key *k = config_keys; k->path; k++) {
        const char *text = (const char *)c + k->offset;
        uint8_t which = (uint8_t)k->secret;
        if (!which || !text[0])
            continue;
        int fd, rc = file_memory(k->path, str_of(text), &fd, err);
        if (rc < 0)
            return rc;
        imsg_put(m, TAG_SECRET, str_make(&which, 1));
        imsg_put_fd(m, fd);
    }
    return 0;
}

int config_take_secret(struct imsg_in *m, struct imsg_cursor *at, enum role_socket *ret_which)
{
    struct str bytes;
    uint8_t tag;
    while (imsg_next(m, at, &tag, &bytes)) {
        for (const struct config_key *k = config_keys; tag == TAG_SECRET && bytes.n == 1 && k->path;
             k++) {
            if (!k->secret || k->secret != (uint8_t)bytes.p[0])
                continue;
            *ret_which = k->secret;
            return imsg_take_fd(m);
        }
    }
    return -1;
}
