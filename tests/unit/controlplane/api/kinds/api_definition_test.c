/* What a CustomResourceDefinition may say. */
#include "../cases.h"

#define CRDS "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
#define DEFINITION(...) J({"metadata":{"name":"as.b.example"},"spec":{"group":"b.example","scope":"Cluster","names":{"plural":"as","kind":"A"},__VA_ARGS__}})
#define VERSION(...) DEFINITION("versions":[{"name":"v1","served":true,"storage":true,__VA_ARGS__}])
#define PLAIN "schema":{"openAPIV3Schema":{"type":"object","properties":{"spec":{"type":"object","properties":{"n":{"type":"integer"},"l":{"type":"array","items":{"type":"string"}}}}}}}
/* A schema of the member x. */
#define X(...) VERSION("schema":{"openAPIV3Schema":{"type":"object","properties":{"x":{__VA_ARGS__}}}})
#define AT "spec.validation.openAPIV3Schema.properties[x]"
#define RULE(text) "x-kubernetes-validations":[{"rule":text}]
#define LIST(...) "type":"array","items":{__VA_ARGS__}
#define ADVICE " (try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, " \
    "and strings are declared)"

static const struct invalid_case schemas[] = {
    {X("type":"array","items":{"type":"object"},"x-kubernetes-preserve-unknown-fields":true), ""},
    {X("type":"string","x-kubernetes-int-or-string":true), ""},
    {X("x-kubernetes-int-or-string":true,"anyOf":[{"type":"integer"},{"type":"string"}],"pattern":"^a"), ""},
    {X("x-kubernetes-int-or-string":true,"allOf":[{"anyOf":[{"type":"integer"},{"type":"string"}]},{"pattern":"a"}]), ""},
    {X("x-kubernetes-preserve-unknown-fields":true), ""},
    {X("type":"object","properties":{"a":{"type":"string"}},"additionalProperties":true), ""},
    {X("type":"integer","format":"int32","minimum":0,"default":0), ""},
    {X("type":"object","nullable":true,"properties":{"a":{"type":"string"}},"default":{"a":"b"}), ""},
    {X("description":"no type"), "Required " AT ".type: Required value: must not be empty for specified object fields"},
    {X("type":"string","x-kubernetes-int-or-string":true,"x-kubernetes-preserve-unknown-fields":true),
     "Invalid " AT ".x-kubernetes-preserve-unknown-fields: Invalid value: true: must be false if "
     "x-kubernetes-int-or-string is true"},
    {X("type":"object","x-kubernetes-preserve-unknown-fields":false),
     "Invalid " AT ".x-kubernetes-preserve-unknown-fields: Invalid value: false: must be true or undefined"},
    {X("type":"object","properties":{"a":{"type":"string"}},"default":{"b":1}),
     "Invalid " AT ".default: Invalid value: {\"b\":1}: must not have unknown fields"},
    {X("type":"object","x-kubernetes-embedded-resource":true),
     "Required " AT ".properties: Required value: must not be empty if x-kubernetes-embedded-resource is true without "
     "x-kubernetes-preserve-unknown-fields"},
    {VERSION("schema":{"openAPIV3Schema":{"type":"object","anyOf":[{"properties":{"y":{"minimum":1}}}]}}),
     "Required spec.validation.openAPIV3Schema.properties[y]: Required value: because it is defined in "
     "spec.validation.openAPIV3Schema.anyOf[0].properties[y]"},
    {NULL, NULL},
};

static const struct invalid_case merging[] = {
    {X(LIST("type":"object","required":["k"],"properties":{"k":{"type":"string"}}),"x-kubernetes-list-type":"map",
       "x-kubernetes-list-map-keys":["k"]), ""},
    {X(LIST("type":"object","properties":{"k":{"type":"string"}}),"x-kubernetes-list-type":"map",
       "x-kubernetes-list-map-keys":["k","j"]),
     "Required " AT ".items.properties[k].default: Required value: this property is in x-kubernetes-list-map-keys, "
     "so it must have a default or be a required property\n"
     "Invalid " AT ".x-kubernetes-list-map-keys: Invalid value: [\"k\",\"j\"]: entries must all be names of item "
     "properties"},
    {X(LIST("type":"object"),"x-kubernetes-list-type":"set"),
     "Invalid " AT ".items.x-kubernetes-map-type: Invalid value: null: must be atomic as item of a list with "
     "x-kubernetes-list-type=set"},
    {X("type":"string","x-kubernetes-map-type":"atomic"),
     "Invalid " AT ".type: Invalid value: \"string\": must be object if x-kubernetes-map-type is specified"},
    {NULL, NULL},
};

static const struct invalid_case rules[] = {
    /* In lists without a bound a rule runs as often as a request has room for what it looks at, however deep. */
    {X(LIST(LIST(LIST("type":"integer",RULE("self > 0"))))), ""},
    {X("type":"boolean",RULE("self")), ""},
    {X("type":"string",RULE("self == oldSelf")), ""},
    {X(LIST("type":"string",RULE("self.contains(self)"))),
     "Forbidden " AT ".items.x-kubernetes-validations[0].rule: Forbidden: estimated rule cost exceeds budget by factor "
     "of more than 100x" ADVICE "\n"
     "Forbidden " AT ".items.x-kubernetes-validations[0].rule: Forbidden: contributed to estimated rule cost total "
     "exceeding cost limit for entire OpenAPIv3 schema\n"
     "Forbidden spec.validation.openAPIV3Schema: Forbidden: x-kubernetes-validations estimated rule cost total for "
     "entire OpenAPIv3 schema exceeds budget by factor of more than 100x" ADVICE},
    {X(LIST("type":"integer",RULE("self == oldSelf"))),
     "Invalid " AT ".items.x-kubernetes-validations[0].rule: Invalid value: \"self == oldSelf\": oldSelf cannot be used "
     "on the uncorrelatable portion of the schema within " AT},
    {X("type":"string",RULE("self")),
     "Invalid " AT ".x-kubernetes-validations[0].rule: Invalid value: {\"rule\":\"self\"}: cel expression must evaluate "
     "to a bool"},
    {X("type":"string","x-kubernetes-validations":[{"rule":"true","reason":"Other","fieldPath":".a"}]),
     "NotSupported " AT ".x-kubernetes-validations[0].reason: Unsupported value: \"Other\": supported values: "
     "\"FieldValueDuplicate\", \"FieldValueForbidden\", \"FieldValueInvalid\", \"FieldValueRequired\"\n"
     "Invalid " AT ".x-kubernetes-validations[0].fieldPath: Invalid value: \".a\": must be a valid path"},
    {NULL, NULL},
};

static const struct invalid_case versions[] = {
    {VERSION(PLAIN,"deprecated":true,"deprecationWarning":"soon gone","subresources":{"status":{},"scale":
             {"specReplicasPath":".spec.n","statusReplicasPath":".status.n","labelSelectorPath":".status.s"}}), ""},
    {VERSION(PLAIN,"deprecationWarning":"soon"),
     "Invalid spec.versions[0].deprecationWarning: Invalid value: \"soon\": can only be set for deprecated versions"},
    {VERSION(PLAIN,"subresources":{"scale":{"specReplicasPath":"n","statusReplicasPath":".spec.n","labelSelectorPath":".x"}}),
     "Invalid spec.subresources.scale.specReplicasPath: Invalid value: \"n\": must be a simple json path starting with .\n"
     "Invalid spec.subresources.scale.statusReplicasPath: Invalid value: \".spec.n\": should be a json path under .status\n"
     "Invalid spec.subresources.scale.labelSelectorPath: Invalid value: \".x\": should be a json path under either .spec "
     "or .status"},
    {VERSION(PLAIN,"additionalPrinterColumns":[{"name":"a","type":"text","jsonPath":"x"}]),
     "Invalid spec.additionalPrinterColumns[0].type: Invalid value: \"text\": must be one of "
     "boolean,date,integer,number,string\n"
     "Invalid spec.additionalPrinterColumns[0].JSONPath: Invalid value: \"x\": must be a simple json path starting with ."},
    {VERSION(PLAIN,"selectableFields":[{"jsonPath":".spec.n"},{"jsonPath":".spec.n"},{"jsonPath":".spec.l"},
             {"jsonPath":".spec.o"},{"jsonPath":".spec['n']"}]),
     "Duplicate spec.selectableFields[1].jsonPath: Duplicate value: \".spec.n\"\n"
     "Invalid spec.selectableFields[2].jsonPath: Invalid value: \".spec.l\": must point to a field of type string, boolean "
     "or integer. Enum string fields and strings with formats are allowed.\n"
     "Invalid spec.selectableFields[3].jsonPath: Invalid value: \".spec.o\": is an invalid path: does not refer to a valid "
     "field\n"
     "Invalid spec.selectableFields[4].jsonPath: Invalid value: \".spec['n']\": is an invalid path: array notation is not "
     "allowed"},
    {NULL, NULL},
};

static void tables(void **state)
{
    check_created(*state, CRDS, schemas);
    check_created(*state, CRDS, merging);
    check_created(*state, CRDS, rules);
    check_created(*state, CRDS, versions);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(tables, fixture_setup_boot, fixture_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
