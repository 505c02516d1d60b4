# CRDs, and valid objects from which scenarios start.
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: widgets.example.test}
  spec:
    group: example.test
    scope: Namespaced
    names: {kind: Widget, plural: widgets}
    versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      schema: {openAPIV3Schema: {type: object, properties: {
        spec: {type: object, properties: {size: {type: integer, default: 1}, tags: {type: array, items: {type: string}}}},
        status: {type: object, x-kubernetes-preserve-unknown-fields: true}}}}
- {apiVersion: example.test/v1, kind: Widget, spec: {tags: [a]}}
