apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: apps.example.com
spec:
  group: example.com
  scope: Namespaced
  names: {kind: App, listKind: AppList, plural: apps, singular: app}
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Deployed, type: string, jsonPath: '.status.conditions[?(@.type=="Deployed")].status'}
        - {name: Reason, type: string, jsonPath: '.status.conditions[?(@.type=="Deployed")].reason'}
        - {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
        - {name: Rollout, type: string, jsonPath: '.status.conditions[?(@.type=="RolledOut")].reason'}
        - {name: Revision, type: string, jsonPath: '.status.conditions[?(@.type=="RolledOut")].message'}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          type: object
          required: [spec]
          properties:
            metadata:
              type: object
              properties:
                # The Service gets the same name.
                name: {type: string, maxLength: 63, pattern: '^[a-z][-a-z0-9]*$'}
            spec:
              type: object
              required: [image, replicas, secret]
              properties:
                image: {type: string, minLength: 1}
                replicas: {type: integer, format: int32, minimum: 0}
                secret: {type: string, minLength: 1, description: The Secret that holds the container's environment.}
                args: {type: array, items: {type: string}}
                env: {type: object, additionalProperties: {type: string}}
                service: {type: boolean, description: Set it to false for an App without a Service.}
            status:
              type: object
              properties:
                observedGeneration: {type: integer, format: int64}
                conditions:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type: {type: string}
                      status: {type: string, enum: ["True", "False", Unknown]}
                      reason: {type: string}
                      message: {type: string}
                      observedGeneration: {type: integer, format: int64}
                      lastTransitionTime: {type: string, format: date-time}
