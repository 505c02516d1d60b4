/* The rules between fields of Gateway API's types, in CEL. See gateway_types.h. */
#include "kube/schema/gateway_types.h"

/* No string of the list starts with another. Sorting avoids comparing each pair. */
#define PREFIX_FREE(list) "[" list ".sort()].all(s, s.all(i, v, i == 0 || !v.startsWith(s[i - 1])))"
#define UNIQUE(key)       PREFIX_FREE("self.map(x, " key " + ' ')")
#define SECTIONS(namespace)                                                                   \
    PREFIX_FREE(                                                                              \
        "self.map(x, [x.group, x.kind, " namespace ", string(size(x.name)), x.name, "         \
                                                   "x.?sectionName.orValue('') == '' ? '' : " \
                                                   "x.sectionName + ' '].join(' '))"),        \
        "references to the same object must each have a different sectionName"
#define ONLY_FOR_TYPE(field, type) field " must be set if type is " type ", and only then"
#define MEMBER(field, type) \
    "has(self." field ") == (self.type == '" type "')", ONLY_FOR_TYPE(field, type)
#define TEXT_MEMBER(field, type) \
    "(self.?" field ".orValue('') != '') == (self.type == '" type "')", ONLY_FOR_TYPE(field, type)
#define REPLACES_PREFIX(of, filter)                                      \
    of ".?filters.orValue([]).exists_one(f, f.?" filter                  \
       ".path.type.orValue('') == 'ReplacePrefixMatch' && has(f." filter \
       ".path.replacePrefixMatch))"
#define NEEDS_PREFIX(filter)                                                                     \
    "size(self.matches) == 1 && self.matches[0].path.type == 'PathPrefix' || "                   \
    "!" REPLACES_PREFIX("self",                                                                  \
                        filter) " && "                                                           \
                                "!self.?backendRefs.orValue([]).exists_one(b, " REPLACES_PREFIX( \
                                    "b", filter) ")",                                            \
        filter " with replacePrefixMatch needs exactly one match, of type PathPrefix"
#define UNLESS_REGEX "self.type == 'RegularExpression' || "
#define IDENTIFIER   "[A-Za-z_][A-Za-z_0-9]*"

const struct gateway_rule gateway_rules[] = {
    {"ClassController", "self == oldSelf", "field is immutable"},

    {"Address StatusAddress",
     "self.type != 'Hostname' || !has(self.value) || self.value.matches('" GATEWAY_HOSTNAME "')",
     "value must be a lower-case DNS name if type is Hostname"},
    {"Addresses",
     PREFIX_FREE("self.map(x, x.type in ['IPAddress', 'Hostname'] && has(x.value), "
                 "x.type + x.value + ' ')"),
     "an address must not be repeated"},
    {"Labels Annotations",
     "self.all(k, k.indexOf('/') < 253 && "
     "k.matches('^(" GATEWAY_DOMAIN "/)?" GATEWAY_SHORT_KEY "$'))",
     "each key must be a name of up to 63 characters, with an optional DNS prefix"},
    {"Listeners", "!self.exists(x, has(x.tls) && x.protocol in ['HTTP', 'TCP', 'UDP'])",
     "an HTTP, TCP or UDP listener must not have tls"},
    {"Listeners",
     "!self.exists(x, x.protocol == 'HTTPS' && has(x.tls) && x.tls.mode != 'Terminate')",
     "an HTTPS listener must have tls.mode Terminate"},
    {"Listeners", "self.all(x, x.protocol != 'TLS' || has(x.tls))", "a TLS listener must have tls"},
    {"Listeners", "!self.exists(x, x.?hostname.orValue('') != '' && x.protocol in ['TCP', 'UDP'])",
     "a TCP or UDP listener must not have a hostname"},
    {"Listeners", UNIQUE("x.name"), "listeners must differ in name"},
    {"Listeners", UNIQUE("string(x.port) + ' ' + x.protocol + ' ' + x.?hostname.orValue('-')"),
     "listeners must differ in port, protocol or hostname"},
    {"TLS",
     "self.mode != 'Terminate' || "
     "size(self.?certificateRefs.orValue([])) + size(self.?options.orValue({})) > 0",
     "mode Terminate needs certificateRefs or options"},
    {"PortsTLS", UNIQUE("string(x.port)"), "a port must not be repeated"},

    {"Parents", SECTIONS("x.?__namespace__.orValue('')")},
    {"Backend HTTPBackend GRPCBackend StreamBackend",
     "has(self.port) || self.group != '' || self.kind != 'Service'",
     "a reference to a Service must have a port"},
    {"HTTPRules GRPCRules", "self.map(x, size(x.?matches.orValue([]))).sum() <= 128",
     "the rules must have at most 128 matches together"},
    {"HTTPFilters GRPCFilters",
     PREFIX_FREE("self.map(x, !(x.type in ['RequestMirror', 'ExtensionRef']), x.type)"),
     "only RequestMirror and ExtensionRef filters may be repeated"},
    {"HTTPFilter GRPCFilter", MEMBER("requestHeaderModifier", "RequestHeaderModifier")},
    {"HTTPFilter GRPCFilter", MEMBER("responseHeaderModifier", "ResponseHeaderModifier")},
    {"HTTPFilter GRPCFilter", MEMBER("requestMirror", "RequestMirror")},
    {"HTTPFilter GRPCFilter", MEMBER("extensionRef", "ExtensionRef")},
    {"Mirror", "!has(self.percent) || !has(self.fraction)", "set either percent or fraction"},
    {"Fraction", "self.numerator <= self.denominator", "numerator must not exceed denominator"},

    {"HTTPFilters", "!sets.contains(self.map(x, x.type), ['RequestRedirect', 'URLRewrite'])",
     "use either a RequestRedirect or a URLRewrite filter"},
    {"HTTPFilter", MEMBER("requestRedirect", "RequestRedirect")},
    {"HTTPFilter", MEMBER("urlRewrite", "URLRewrite")},
    {"HTTPFilter", MEMBER("cors", "CORS")},
    {"Origins Methods HeaderNames", "size(self) == 1 || !('*' in self)",
     "'*' must be the only item"},
    {"NewPath", MEMBER("replaceFullPath", "ReplaceFullPath")},
    {"NewPath", MEMBER("replacePrefixMatch", "ReplacePrefixMatch")},
    {"PathMatch", UNLESS_REGEX "self.value.startsWith('/')", "value must start with '/'"},
    {"PathMatch", UNLESS_REGEX "!self.value.matches('//|%2[fF]|/[.][.]?(/|$)')",
     "value must not contain '//', '%2F', or the segments '.' and '..'"},
    {"PathMatch",
     UNLESS_REGEX "self.value.matches(\"^([-[:word:]/.~!$&'()*+,;=:@]|%[[:xdigit:]]{2})*$\")",
     "value must be a URL path, with other characters percent-encoded"},
    {"Timeouts",
     "!has(self.request) || !has(self.backendRequest) || "
     "duration(self.request) == duration('0s') || "
     "duration(self.backendRequest) <= duration(self.request)",
     "backendRequest must not exceed request"},
    {"HTTPRule",
     "size(self.?backendRefs.orValue([])) == 0 || "
     "!self.?filters.orValue([]).exists(f, has(f.requestRedirect))",
     "a rule with a RequestRedirect filter must not have backendRefs"},
    {"HTTPRule", NEEDS_PREFIX("requestRedirect")},
    {"HTTPRule", NEEDS_PREFIX("urlRewrite")},

    {"Method", "has(self.service) || has(self.method)", "set service, method or both"},
    {"Method",
     UNLESS_REGEX "!has(self.service) || "
                  "self.service.matches('^[.]?" IDENTIFIER "([.]" IDENTIFIER ")*$')",
     "service must be identifiers that are separated by dots"},
    {"Method", UNLESS_REGEX "!has(self.method) || self.method.matches('^" IDENTIFIER "$')",
     "method must be an identifier"},

    {"ServerNames", "self.all(x, !isIP(x) && x.matches('" GATEWAY_HOSTNAME "'))",
     "each must be a DNS name, not an IP address"},

    {"Targets", SECTIONS("''")},
    {"Validation",
     "(size(self.?caCertificateRefs.orValue([])) == 0) != "
     "(self.?wellKnownCACertificates.orValue('') == '')",
     "set either caCertificateRefs or wellKnownCACertificates"},
    {"AltName", TEXT_MEMBER("hostname", "Hostname")},
    {"AltName", TEXT_MEMBER("uri", "URI")},
    {0},
};
