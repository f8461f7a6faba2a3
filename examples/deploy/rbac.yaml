apiVersion: v1
kind: ServiceAccount
metadata:
  name: app-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: app-operator
rules:
  # `patch` adds and removes the finalizer. `get` precedes pruning and status changes.
  - {apiGroups: [example.com], resources: [apps], verbs: [get, list, watch, patch]}
  - {apiGroups: [example.com], resources: [apps/status], verbs: [patch]}
  # For blockOwnerDeletion, on clusters with the OwnerReferencesPermissionEnforcement admission plugin.
  - {apiGroups: [example.com], resources: [apps/finalizers], verbs: [update]}
  # Server-side apply needs `patch`, and `create` for a new object.
  - {apiGroups: [apps], resources: [deployments], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [services], verbs: [get, list, watch, create, patch, delete]}
  # Only metadata is listed and watched. `get` fetches the Secrets that Apps name.
  - {apiGroups: [""], resources: [secrets], verbs: [get, list, watch]}
  - {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}
  # Leader election. `create` cannot be restricted by name.
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [app-operator], verbs: [get, list, watch, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: app-operator
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: app-operator}
subjects:
  - {kind: ServiceAccount, name: app-operator}
