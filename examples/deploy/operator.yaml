---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: app-operator
  labels:
    app.kubernetes.io/name: app-operator
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: app-operator
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: app-operator
    spec:
      containers:
      - name: operator
        args:
        - run
        - "--listen=:8080"
        image: "registry.example.com/app-operator:0.3.0"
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
      serviceAccountName: app-operator
      terminationGracePeriodSeconds: 45
