# Valid objects from which scenarios start. kube-apiserver needs the Gateway API's CRDs, from $GATEWAY_API.
- {apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, spec: {gatewayClassName: a, listeners: [{name: a, port: 80, protocol: HTTP}]}}
- {apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, spec: {parentRefs: [{name: a}], rules: [{backendRefs: [{name: a, port: 80}]}]}}
