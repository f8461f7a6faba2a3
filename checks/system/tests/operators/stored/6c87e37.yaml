---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: databases.example.com
spec:
  group: example.com
  names:
    kind: Database
    plural: databases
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
        description: "Defined by the operator database-operator 2"
        properties:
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
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: database-operator
  namespace: ops
  labels:
    app.kubernetes.io/name: database-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: "database-operator:ops"
  labels:
    app.kubernetes.io/name: database-operator
rules:
- {apiGroups: [""], resources: [configmaps], verbs: [get, list, watch, create, patch, delete]}
- {apiGroups: [""], resources: [events], verbs: [list]}
- {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list, watch]}
- {apiGroups: [""], resources: [pods], verbs: [list]}
- {apiGroups: [""], resources: [secrets], verbs: [get, list, watch, create, patch, delete]}
- {apiGroups: [apps], resources: [statefulsets], verbs: [get, list, watch, create, patch, delete]}
- {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}
- {apiGroups: [example.com], resources: [databases], verbs: [get, list, watch, patch]}
- {apiGroups: [example.com], resources: [databases/finalizers], verbs: [update]}
- {apiGroups: [example.com], resources: [databases/status], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: "database-operator:ops"
  labels:
    app.kubernetes.io/name: database-operator
roleRef:
  kind: ClusterRole
  name: "database-operator:ops"
  apiGroup: rbac.authorization.k8s.io
subjects:
- kind: ServiceAccount
  name: database-operator
  namespace: ops
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: database-operator
  namespace: ops
  labels:
    app.kubernetes.io/name: database-operator
rules:
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
- {apiGroups: [coordination.k8s.io], resourceNames: [database-operator], resources: [leases], verbs: [get, list, watch, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: database-operator
  namespace: ops
  labels:
    app.kubernetes.io/name: database-operator
roleRef:
  kind: Role
  name: database-operator
  apiGroup: rbac.authorization.k8s.io
subjects:
- kind: ServiceAccount
  name: database-operator
  namespace: ops
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: "database-operator:ops:view"
  labels:
    app.kubernetes.io/name: database-operator
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- {apiGroups: [example.com], resources: [databases], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: "database-operator:ops:edit"
  labels:
    app.kubernetes.io/name: database-operator
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
- {apiGroups: [example.com], resources: [databases], verbs: [create, update, patch, delete, deletecollection]}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: database-operator
  namespace: ops
  labels:
    app.kubernetes.io/name: database-operator
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: database-operator
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: database-operator
    spec:
      containers:
      - name: operator
        args:
        - run
        - "--listen=:8080"
        image: "example.com/database-operator:2"
        livenessProbe:
          httpGet:
            path: "/healthz"
            port: http
        ports:
        - name: http
          containerPort: 8080
        readinessProbe:
          httpGet:
            path: "/readyz"
            port: http
        resources:
          requests:
            cpu: "50m"
            memory: "64Mi"
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          runAsUser: 65532
          seccompProfile:
            type: RuntimeDefault
        terminationMessagePolicy: FallbackToLogsOnError
      serviceAccountName: database-operator
      terminationGracePeriodSeconds: 45
