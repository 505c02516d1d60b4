/* See node_balancer.h. */
#include "kube/machine_api/node_balancer.h"

#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"

const char *port_name(const char *protocol, int64_t number, char ret_name[PORT_NAME_BYTES])
{
    STR_MUST_FORMAT(ret_name, PORT_NAME_BYTES, "%.4s/%u", *protocol ? protocol : "TCP",
                    (uint16_t)number);
    return ret_name;
}

const char *port_name_of(const struct json *port, char ret_name[PORT_NAME_BYTES])
{
    return port_name(json_path_cstr(port, "protocol"), json_path_i64(port, "port", 0), ret_name);
}

bool port_list_next(struct str *rest, struct str *ret_name)
{
    struct str part;
    while (str_split(rest, ',', &part))
        if ((part = str_trim(part)).n) {
            *ret_name = part;
            return true;
        }
    return false;
}

int port_list_index(struct str list, struct map *set)
{
    struct str name;
    int rc = 0;
    while (rc == 0 && port_list_next(&list, &name))
        rc = map_set(set, name, NULL, NULL);
    return rc;
}

void port_list_add(struct buf *list, struct str name)
{
    if (buf_len(list))
        buf_puts(list, ", ");
    buf_append_str(list, name);
}

struct str port_list_reserved(const struct json *service)
{
    return json_path_str(condition_find(service, NODE_PORTS_CONDITION), "message");
}
