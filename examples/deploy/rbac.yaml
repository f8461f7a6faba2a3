---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: app-operator
  labels:
    app.kubernetes.io/name: app-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: app-operator
  labels:
    app.kubernetes.io/name: app-operator
rules:
- {apiGroups: [""], resources: [events], verbs: [list]}
- {apiGroups: [""], resources: [pods], verbs: [list]}
- {apiGroups: [""], resources: [secrets], verbs: [get, list, watch]}
- {apiGroups: [""], resources: [services], verbs: [get, list, watch, create, patch, delete]}
- {apiGroups: [apps], resources: [deployments], verbs: [get, list, watch, create, patch, delete]}
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
- {apiGroups: [coordination.k8s.io], resourceNames: [app-operator], resources: [leases], verbs: [get, list, watch, update]}
- {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}
- {apiGroups: [example.com], resources: [apps], verbs: [get, list, watch, patch]}
- {apiGroups: [example.com], resources: [apps/finalizers], verbs: [update]}
- {apiGroups: [example.com], resources: [apps/status], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: app-operator
  labels:
    app.kubernetes.io/name: app-operator
roleRef:
  kind: Role
  name: app-operator
  apiGroup: rbac.authorization.k8s.io
subjects:
- kind: ServiceAccount
  name: app-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: "app-operator:view"
  labels:
    app.kubernetes.io/name: app-operator
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- {apiGroups: [example.com], resources: [apps], verbs: [get, list, watch]}
