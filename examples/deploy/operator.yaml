apiVersion: apps/v1
kind: Deployment
metadata:
  name: app-operator
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: app-operator}
  template:
    metadata:
      labels: {app.kubernetes.io/name: app-operator}
    spec:
      serviceAccountName: app-operator
      # The shutdown timeout (30 s), plus time to release the Lease.
      terminationGracePeriodSeconds: 45
      containers:
        - name: operator
          # Replace with your image. The Dockerfile in this folder builds one.
          image: registry.example.com/app-operator:0.1.2
          args: [--replica]
          env:
            # Every IPv4 and IPv6 address.
            - {name: LISTEN, value: "[::]:8080"}
          ports:
            - {name: http, containerPort: 8080}
          livenessProbe:
            httpGet: {path: /healthz, port: http}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
