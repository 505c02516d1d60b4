/* Members: the replicas of the store. See machine.h. */
#include "controlplane/api/auth/node_names.h"
#include "controlplane/api/machine/lock.h"
#include "controlplane/api/machine/machine.h"

#include "lib/codec/names.h"
#include "lib/port/net.h"

enum { ID_DIGITS = 16, KEY_MOST = 512, ADDRESS_MOST = 63 };

static bool is_id(struct str s)
{
    bool zero = true;
    for (size_t i = 0; i < s.n; i++) {
        if (!((s.p[i] >= '0' && s.p[i] <= '9') || (s.p[i] >= 'a' && s.p[i] <= 'f')))
            return false;
        zero = zero && s.p[i] == '0';
    }
    return s.n == ID_DIGITS && !zero;
}

static void validate(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    struct str id = json_path_str(w->object, "spec.id"), address = json_path_str(w->object, "spec.address"),
               key = json_path_str(w->object, "spec.key");
    struct net_addr at;
    if (!is_id(id))
        field_invalid_str(&w->errors, FIELD(f, "id"), id, "must be 16 lower-case hexadecimal digits, not all 0");
    if (address.n > ADDRESS_MOST || net_addr_parse(address, true, &at) < 0 || !at.port)
        field_invalid_str(&w->errors, FIELD(f, "address"), address, "must be the IP:PORT at which the other members "
                                                                    "reach it");
    if (key.n > KEY_MOST)
        field_too_long(&w->errors, FIELD(f, "key"), KEY_MOST);
}

static void validate_update(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    field_check_immutable(&w->errors, FIELD(f, "id"), json_path(w->object, "spec.id"), json_path(w->old, "spec.id"));
    field_check_immutable(&w->errors, FIELD(f, "key"), json_path(w->object, "spec.key"),
                          json_path(w->old, "spec.key"));
}

static int commit(struct write *w)
{
    return w->is_create ? node_name_check_member(w) : 0;
}

static int before_delete(struct write *w)
{
    if (cstr_eq(w->r->user.name, USER_NODE_RENAME)) /* the replica stays, under another name */
        return 0;
    return machine_lock_remove_member(w);
}

const struct kind kind_member = {
    .group = "machine.keelson.dev",
    .resource = "members",
    .flags = KIND_STATUS | KIND_RETURN_DELETED,
    .validate = validate,
    .validate_update = validate_update,
    .commit = commit,
    .before_delete = before_delete,
};
