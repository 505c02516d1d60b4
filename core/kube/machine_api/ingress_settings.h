/* Parsers for the annotations of an IngressClass or GatewayClass, which the ingress controller and
 * the API's validation share. Each returns false for a bad value. */
#ifndef MACHINE_API_INGRESS_SETTINGS_H
#define MACHINE_API_INGRESS_SETTINGS_H

#include "lib/codec/json.h"

bool ingress_port_parse(struct str text, int64_t *ret_port);
bool ingress_count_parse(struct str text, int64_t *ret_count);
/* CIDRs or addresses, separated by commas, as an array of CIDRs. */
bool ingress_ranges_parse(struct arena *a, struct str text, struct json **ret_list);
/* A JSON object of strings. */
bool ingress_annotations_parse(struct arena *a, struct str text, struct json **ret_object);

#endif
