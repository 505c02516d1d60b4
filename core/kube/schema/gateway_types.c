/* See gateway_types.h. */
#include "kube/schema/gateway_types.h"

#include "kube/schema/gateway_api.h"

#define TEXT(min, max)        "{'type':'string','minLength':" #min ",'maxLength':" #max "}"
#define NUMBER(min, max)      "{'type':'integer','format':'int32','minimum':" #min ",'maximum':" #max "}"
#define AT_LEAST(min, format) "{'type':'integer','format':'" #format "','minimum':" #min "}"
#define KEY                   "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]"
#define DOMAIN_PATH           GATEWAY_DOMAIN "/[-A-Za-z0-9/._~%!$&'()*+,;=:]+"
#define OF_GATEWAY            "group:Group='" GATEWAY_GROUP "' "
#define REFERENCE             "group!:Group kind!:Kind name!:Name"
#define BACKEND               "group:Group='' kind:Kind='Service' name!:Name namespace:Namespace port:Port"
#define ROUTE                 "parentRefs:Parents hostnames:[16]Hostname "
#define METHODS               "GET|HEAD|POST|PUT|DELETE|CONNECT|OPTIONS|TRACE|PATCH"
#define ROOT_PREFIX           "{'type':'PathPrefix','value':'/'}"
#define ANY_PATH              "{'path':" ROOT_PREFIX "}"
#define MATCH_TYPE            "type:Exact|RegularExpression='Exact' "
#define FILTERS                                                                            \
    "RequestHeaderModifier|ResponseHeaderModifier|RequestMirror|ExtensionRef "             \
    "requestHeaderModifier:Modifier responseHeaderModifier:Modifier requestMirror:Mirror " \
    "extensionRef:LocalReference"
#define PENDING(type)                                           \
    "{'type':'" type "','status':'Unknown','reason':'Pending'," \
    "'message':'Waiting for controller','lastTransitionTime':'1970-01-01T00:00:00Z'}"
#define IP_OR_OTHER                                              \
    "{'oneOf':[{'properties':{'type':{'enum':['IPAddress']},"    \
    "'value':{'anyOf':[{'format':'ipv4'},{'format':'ipv6'}]}}}," \
    "{'properties':{'type':{'not':{'enum':['IPAddress']}}}}]}"

const struct gateway_type gateway_types[] = {
    {"String", .is = "{'type':'string'}"},
    {"Integer", .is = "{'type':'integer','format':'int32'}"},
    {"Boolean", .is = "{'type':'boolean'}"},
    {"Time", .is = "{'type':'string','format':'date-time'}"},
    {"Object", .is = "{'type':'object'}"},
    {"Count", .is = AT_LEAST(0, int32)},
    {"Positive", .is = AT_LEAST(1, int32)},
    {"Port", .is = NUMBER(1, 65535)},
    {"Name", .is = TEXT(1, 253)},
    {"Group", .is = TEXT(0, 253), "^(" GATEWAY_DOMAIN ")?$"},
    {"Kind", .is = TEXT(1, 63), "^[a-zA-Z]([-a-zA-Z0-9]*[a-zA-Z0-9])?$"},
    {"Namespace", .is = TEXT(1, 63), "^" GATEWAY_LABEL "$"},
    {"Domain", .is = TEXT(1, 253), "^" GATEWAY_DOMAIN "$"},
    {"Hostname", .is = TEXT(1, 253), GATEWAY_HOSTNAME},
    {"Controller", .is = TEXT(1, 253), "^" DOMAIN_PATH "$"},
    {"Option", .is = TEXT(0, 4096)},
    {"LocalReference", .is = REFERENCE},
    {"Reference", .is = REFERENCE " namespace:Namespace"},

    {"Condition", .is = "type!:ConditionType status!:True|False|Unknown reason!:Reason "
                        "message!:Message lastTransitionTime!:Time observedGeneration:Generation"},
    {"ConditionType", .is = TEXT(0, 316), "^(" GATEWAY_DOMAIN "/)?" KEY "$"},
    {"Reason", .is = TEXT(1, 1024), "^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$"},
    {"Message", .is = TEXT(0, 32768)},
    {"Generation", .is = AT_LEAST(0, int64)},

    {"GatewayClass",
     .is = "controllerName!:ClassController description:Description parametersRef:Reference"},
    {"ClassController", .is = TEXT(1, 253), "^" DOMAIN_PATH "$"},
    {"Description", .is = TEXT(0, 64)},
    {"ClassStatus", .is = "conditions:ClassConditions supportedFeatures:[64,name]Feature"},
    {"ClassConditions", .is = "[8,type]Condition", .more = "{'default':[" PENDING("Accepted") "]}"},
    {"Feature", .is = "name!:String"},

    {"Gateway",
     .is = "gatewayClassName!:Name listeners!:Listeners addresses:Addresses "
           "infrastructure:Infrastructure allowedListeners:AllowedListeners tls:GatewayTLS"},
    {"AllowedListeners", .is = "namespaces:ListenerNamespaces={}"},
    {"ListenerNamespaces", .is = "from:All|Selector|Same|None='None' selector:Selector"},
    {"GatewayTLS", .is = "backend:BackendTLS frontend:FrontendTLS"},
    {"BackendTLS", .is = "clientCertificateRef:Secret"},
    {"FrontendTLS", .is = "default!:ClientTLS perPort:PortsTLS"},
    {"PortsTLS", .is = "[64,port]PortTLS"},
    {"PortTLS", .is = "port!:Port tls!:ClientTLS"},
    {"ClientTLS", .is = "validation:ClientValidation"},
    {"ClientValidation", .is = "caCertificateRefs!:[1-16]Reference "
                               "mode:AllowValidOnly|AllowInsecureFallback='AllowValidOnly'"},
    {"Listeners", .is = "[1-64,name]Listener"},
    {"Listener", .is = "name!:Domain port!:Port protocol!:Protocol hostname:Hostname tls:TLS "
                       "allowedRoutes:AllowedRoutes={}"},
    {"Protocol", .is = TEXT(1, 255),
     "^[a-zA-Z0-9]([-a-zA-Z0-9]*[a-zA-Z0-9])?$|" GATEWAY_DOMAIN "/[A-Za-z0-9]+$"},
    {"TLS",
     .is = "mode:Terminate|Passthrough='Terminate' certificateRefs:[64]Secret options:<16>Option"},
    {"Secret", .is = "group:Group='' kind:Kind='Secret' name!:Name namespace:Namespace"},
    {"AllowedRoutes", .is = "kinds:[8]RouteKind namespaces:RouteNamespaces={}"},
    {"RouteKind", .is = OF_GATEWAY "kind!:Kind"},
    {"RouteNamespaces", .is = "from:All|Selector|Same='Same' selector:Selector"},
    {"Selector", .is = "matchLabels:<>String matchExpressions:[]Requirement",
     .more = "{'x-kubernetes-map-type':'atomic'}"},
    {"Requirement", .is = "key!:String operator!:String values:[]String"},
    {"Addresses", .is = "[16]Address"},
    {"Address", .is = "type:AddressType='IPAddress' value:AddressValue", .more = IP_OR_OTHER},
    {"AddressType", .is = TEXT(1, 253), "^Hostname|IPAddress|NamedAddress|" DOMAIN_PATH "$"},
    {"AddressValue", .is = TEXT(0, 253)},
    {"Infrastructure", .is = "labels:Labels annotations:Annotations parametersRef:LocalReference"},
    {"Labels", .is = "<8>LabelValue"},
    {"LabelValue", .is = TEXT(0, 63), "^(" KEY ")?$"},
    {"Annotations", .is = "<16>Option"},
    {"GatewayStatus", .is = "conditions:GatewayConditions addresses:[16]StatusAddress "
                            "listeners:[64,name]ListenerStatus attachedListenerSets:Integer"},
    {"GatewayConditions", .is = "[8,type]Condition",
     .more = "{'default':[" PENDING("Accepted") "," PENDING("Programmed") "]}"},
    {"StatusAddress", .is = "type:AddressType='IPAddress' value!:Name", .more = IP_OR_OTHER},
    {"ListenerStatus", .is = "conditions!:[8,type]Condition name!:Domain attachedRoutes!:Integer "
                             "supportedKinds:[8]RouteKind"},

    {"Parents", .is = "[32]Parent"},
    {"Parent", .is = OF_GATEWAY "kind:Kind='Gateway' name!:Name namespace:Namespace "
                                "sectionName:Domain port:Port"},
    {"RouteStatus", .is = "parents!:[32]ParentStatus"},
    {"ParentStatus",
     .is = "conditions!:[1-8,type]Condition parentRef!:Parent controllerName!:Controller"},
    {"Token", .is = TEXT(1, 256), "^[-A-Za-z0-9!#$%&'*+.^_`|~]+$"},
    {"Path", .is = TEXT(0, 1024)},
    {"HeaderValue", .is = TEXT(1, 4096)},
    {"HeaderMatch", .is = MATCH_TYPE "name!:Token value!:HeaderValue"},
    {"Modifier", .is = "set:[16,name]Header add:[16,name]Header remove:[16,*]String"},
    {"Header", .is = "name!:Token value!:HeaderValue"},
    {"Mirror", .is = "backendRef!:Backend percent:Percent fraction:Fraction"},
    {"Percent", .is = NUMBER(0, 100)},
    {"Fraction", .is = "numerator!:Count denominator:Positive=100"},
    {"Backend", .is = BACKEND},
    {"Weight", .is = NUMBER(0, 1000000)},

    {"HTTPRoute", .is = ROUTE "rules:HTTPRules=[{'matches':[" ANY_PATH "]}]"},
    {"HTTPRules", .is = "[1-16]HTTPRule"},
    {"HTTPRule", .is = "name:Domain matches:[64]HTTPMatch=[" ANY_PATH "] filters:HTTPFilters "
                       "backendRefs:[16]HTTPBackend timeouts:Timeouts"},
    {"HTTPMatch", .is = "path:PathMatch=" ROOT_PREFIX " headers:[16,name]HeaderMatch "
                        "queryParams:[16,name]QueryMatch method:" METHODS},
    {"PathMatch", .is = "type:Exact|PathPrefix|RegularExpression='PathPrefix' value:Path='/'"},
    {"QueryMatch", .is = MATCH_TYPE "name!:Token value!:QueryValue"},
    {"QueryValue", .is = TEXT(1, 1024)},
    {"HTTPFilters", .is = "[16]HTTPFilter"},
    {"HTTPFilter", .is = "requestRedirect:Redirect urlRewrite:Rewrite cors:CORS "
                         "type!:RequestRedirect|URLRewrite|CORS|" FILTERS},
    {"Redirect",
     .is = "scheme:http|https hostname:Domain port:Port path:NewPath statusCode:Status=302"},
    {"Status", .is = "{'type':'integer','enum':[301,302,303,307,308]}"},
    {"CORS", .is = "allowOrigins:Origins allowMethods:Methods allowHeaders:HeaderNames "
                   "exposeHeaders:[64,*]Token allowCredentials:Boolean maxAge:Positive=5"},
    {"Origins", .is = "[64,*]Origin"},
    {"Origin", .is = TEXT(1, 253),
     "^([*]|https?://([*]|[-a-zA-Z0-9]+)([.][-a-zA-Z0-9]+)*(:[0-9]{1,5})?)$"},
    {"Methods", .is = "[9,*]" METHODS "|*"},
    {"HeaderNames", .is = "[64,*]Token"},
    {"Rewrite", .is = "hostname:Domain path:NewPath"},
    {"NewPath",
     .is = "type!:ReplaceFullPath|ReplacePrefixMatch replaceFullPath:Path replacePrefixMatch:Path"},
    {"HTTPBackend", .is = BACKEND " weight:Weight=1 filters:HTTPFilters"},
    {"Timeouts", .is = "request:Duration backendRequest:Duration"},
    {"Duration", .is = "{'type':'string'}", "^([0-9]{1,5}(h|m|s|ms)){1,4}$"},

    {"GRPCRoute", .is = ROUTE "rules:GRPCRules"},
    {"GRPCRules", .is = "[16]GRPCRule"},
    {"GRPCRule",
     .is = "name:Domain matches:[64]GRPCMatch filters:GRPCFilters backendRefs:[16]GRPCBackend"},
    {"GRPCBackend", .is = BACKEND " weight:Weight=1 filters:GRPCFilters"},
    {"GRPCMatch", .is = "method:Method headers:[16,name]HeaderMatch"},
    {"Method", .is = MATCH_TYPE "service:Path method:Path"},
    {"GRPCFilters", .is = "[16]GRPCFilter"},
    {"GRPCFilter", .is = "type!:" FILTERS},

    {"TLSRoute", .is = "parentRefs:Parents hostnames!:ServerNames rules!:[1-1]StreamRule"},
    {"TLSRoute/v1alpha2",
     .is = "parentRefs:Parents hostnames:[1024]Hostname rules!:[1-16]StreamRule"},
    {"ServerNames", .is = "[1-1024]Hostname"},
    {"TCPRoute", .is = "parentRefs:Parents rules!:[1-1]StreamRule"},
    {"UDPRoute", .is = "parentRefs:Parents rules!:[1-1]StreamRule"},
    {"StreamRule", .is = "name:Domain backendRefs!:[1-16]StreamBackend"},
    {"StreamBackend", .is = BACKEND " weight:Weight=1"},

    {"BackendTLSPolicy", .is = "targetRefs!:Targets validation!:Validation options:<16>Option"},
    {"Targets", .is = "[1-16]Target"},
    {"Target", .is = REFERENCE " sectionName:Domain"},
    {"Validation", .is = "hostname!:Domain caCertificateRefs:[8]LocalReference "
                         "wellKnownCACertificates:WellKnown subjectAltNames:[5]AltName"},
    {"WellKnown", .is = TEXT(1, 253), "^(System|" GATEWAY_DOMAIN "/" GATEWAY_SHORT_KEY ")$"},
    {"AltName", .is = "type!:Hostname|URI hostname:Hostname uri:URI"},
    {"URI", .is = TEXT(1, 253), "^[^:/?#]+://"},
    {"PolicyStatus", .is = "ancestors!:[16]AncestorStatus"},
    {"AncestorStatus",
     .is = "conditions!:[1-8,type]Condition ancestorRef!:Parent controllerName!:Controller"},

    {"ReferenceGrant", .is = "from!:[1-16]From to!:[1-16]To"},
    {"From", .is = "group!:Group kind!:Kind namespace!:Namespace"},
    {"To", .is = "group!:Group kind!:Kind name:Name"},
    {0},
};
