---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: sites.example.com
spec:
  group: example.com
  names:
    kind: Site
    plural: sites
  scope: Namespaced
  versions:
  - name: v1
    additionalPrinterColumns:
    - name: Ready
      type: string
      jsonPath: ".status.conditions[?(@.type==\"Ready\")].status"
    - name: Reason
      type: string
      jsonPath: ".status.conditions[?(@.type==\"Ready\")].reason"
    - name: Rollout
      type: string
      jsonPath: ".status.conditions[?(@.type==\"RolledOut\")].reason"
    - name: Revision
      type: string
      jsonPath: ".status.conditions[?(@.type==\"RolledOut\")].message"
    - name: Age
      type: date
      jsonPath: ".metadata.creationTimestamp"
    schema:
      openAPIV3Schema:
        type: object
        description: "Defined by the operator site-operator 2"
        properties:
          status:
            type: object
            default:
              observedGeneration: 0
            properties:
              address:
                type: string
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                      description: "What the condition describes, such as Ready."
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      description: "The cause, for people."
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      description: "The cause, as one CamelCase word."
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                  required:
                  - type
                  - status
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              observedGeneration:
                type: integer
                format: int64
                minimum: 0
    served: true
    storage: true
    subresources:
      status: {}
