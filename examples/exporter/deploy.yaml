# The exporter in the namespace `monitoring`, which must exist. Build its image as ../deploy/Dockerfile does, with
# `exporter` in place of `operator`.
apiVersion: v1
kind: ServiceAccount
metadata: {name: pod-exporter, namespace: monitoring}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: pod-exporter}
rules:
- {apiGroups: [""], resources: [pods], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: pod-exporter}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: pod-exporter}
subjects:
- {kind: ServiceAccount, name: pod-exporter, namespace: monitoring}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: pod-exporter, namespace: monitoring}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: pod-exporter}
  template:
    metadata:
      labels: {app.kubernetes.io/name: pod-exporter}
    spec:
      serviceAccountName: pod-exporter
      containers:
      - name: exporter
        image: pod-exporter:1
        args: [--listen, "[::]:8080"]
        ports:
        - {name: metrics, containerPort: 8080}
        readinessProbe:
          httpGet: {path: /readyz, port: metrics}
        livenessProbe:
          httpGet: {path: /healthz, port: metrics}
        resources:
          requests: {cpu: 10m, memory: 32Mi}
        securityContext:
          runAsNonRoot: true
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
