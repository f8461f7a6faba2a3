---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: apps.example.com
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: example.com
  names:
    kind: App
    listKind: AppList
    plural: apps
    singular: app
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
    - name: Deployed
      type: string
      jsonPath: ".status.conditions[?(@.type==\"Deployed\")].status"
    - name: Age
      type: date
      jsonPath: ".metadata.creationTimestamp"
    schema:
      openAPIV3Schema:
        type: object
        description: "Defined by the operator app-operator 0.3.0"
        properties:
          metadata:
            type: object
            properties:
              name:
                type: string
                maxLength: 63
                pattern: "^[a-z][-a-z0-9]*$"
          spec:
            type: object
            properties:
              args:
                type: array
                items:
                  type: string
              env:
                type: object
                additionalProperties:
                  type: string
              image:
                type: string
                minLength: 1
              replicas:
                type: integer
                format: int32
                minimum: 0
              secret:
                type: string
                description: "The Secret that holds the container's environment."
                minLength: 1
              service:
                type: boolean
                description: "Set it to false for an App without a Service."
            required:
            - image
            - replicas
            - secret
          status:
            type: object
            default:
              observedGeneration: 0
            properties:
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
        required:
        - spec
    served: true
    storage: true
    subresources:
      status: {}
