/* The status of GatewayClasses. */
#include "controlplane/controllers/ingress/routing.h"

/* Those whose conformance cases all pass, in ascending order as the API demands. */
static const char *const features[] = {
    "BackendTLSPolicy",
    "BackendTLSPolicySANValidation",
    "GRPCRoute",
    "GRPCRouteNamedRouteRule",
    "Gateway",
    "GatewayAddressEmpty",
    "GatewayBackendClientCertificate",
    "GatewayFrontendClientCertificateValidation",
    "GatewayFrontendClientCertificateValidationInsecureFallback",
    "GatewayHTTPListenerIsolation",
    "GatewayHTTPSListenerDetectMisdirectedRequests",
    "GatewayInfrastructurePropagation",
    "GatewayPort8080",
    "GatewayStaticAddresses",
    "HTTPRoute",
    "HTTPRoute303RedirectStatusCode",
    "HTTPRoute307RedirectStatusCode",
    "HTTPRoute308RedirectStatusCode",
    "HTTPRouteBackendProtocolH2C",
    "HTTPRouteBackendProtocolWebSocket",
    "HTTPRouteBackendRequestHeaderModification",
    "HTTPRouteBackendTimeout",
    "HTTPRouteCORS",
    "HTTPRouteDestinationPortMatching",
    "HTTPRouteHostRewrite",
    "HTTPRouteMethodMatching",
    "HTTPRouteNamedRouteRule",
    "HTTPRouteParentRefPort",
    "HTTPRoutePathRedirect",
    "HTTPRoutePathRewrite",
    "HTTPRoutePortRedirect",
    "HTTPRouteQueryParamMatching",
    "HTTPRouteRequestMirror",
    "HTTPRouteRequestMultipleMirrors",
    "HTTPRouteRequestPercentageMirror",
    "HTTPRouteRequestTimeout",
    "HTTPRouteResponseHeaderModification",
    "HTTPRouteSchemeRedirect",
    "ReferenceGrant",
    "TCPRoute",
    "TLSRoute",
    "TLSRouteModeMixed",
    "TLSRouteModeTerminate",
    "UDPRoute",
};

struct verdict parameters_check(const struct json *reference)
{
    return reference ? (struct verdict){"InvalidParameters",
                                        "parametersRef is not supported: use annotations on the "
                                        "class"}
                     : (struct verdict){0};
}

void gateway_class_job(struct job *j)
{
    if (!str_is(json_path_str(j->object, "spec.controllerName"), ROUTING_CONTROLLER))
        return;
    condition_put(j, j->status, "Accepted",
                  parameters_check(json_path(j->object, "spec.parametersRef")));
    if (plan_failure(j->plan, "PUT")) /* the CRDs of Gateway API 1.1 and older have another type */
        return;
    json_remove(j->status, "supportedFeatures");
    for (size_t i = 0; i < sizeof features / sizeof features[0]; i++)
        json_set_cstr(j->a, job_append(j, j->status, "supportedFeatures"), "name", features[i]);
}
