# Keeps the renewals of the Lease from waiting behind the operator's own writes. See "Protecting the Lease" in
# docs/operator.md. `manifests --flow-schema` prints such an object for your own operator.
#
# If the operator runs in another namespace, replace `default` in both places. kubectl's --namespace does not do that.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: app-operator-lease
  labels:
    app.kubernetes.io/name: app-operator
spec:
  priorityLevelConfiguration: {name: leader-election}
  matchingPrecedence: 200 # must be lower than in any other FlowSchema that matches this account
  distinguisherMethod: {type: ByUser}
  rules:
  - subjects:
    - {kind: ServiceAccount, serviceAccount: {name: app-operator, namespace: default}}
    resourceRules:
    - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: ["*"], namespaces: [default]}
