---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: protect.apps.example.com
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/name: app-operator
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups:
      - apiextensions.k8s.io
      apiVersions:
      - "*"
      operations:
      - UPDATE
      - DELETE
      resourceNames:
      - apps.example.com
      resources:
      - customresourcedefinitions
  validations:
  - expression: "request.operation != 'DELETE' || oldObject.metadata.?annotations[?'informer-allow-deletion'].orValue('') == 'true'"
    message: "deleting this CRD deletes all of its objects and their children; to allow that, run `kubectl annotate --overwrite crd apps.example.com informer-allow-deletion=true`. If you are deleting the operator's manifests, this policy goes with them, and a second attempt deletes the CRD"
    reason: Forbidden
  - expression: "variables.applied == '' || variables.applied.find('[0-9.]+').findAll('[0-9]+').map(n, '00000000000000000000'.substring(size(n)) + n).join() >= variables.installed.find('[0-9.]+').findAll('[0-9]+').map(n, '00000000000000000000'.substring(size(n)) + n).join().find('^.*[1-9]') || oldObject.metadata.?annotations[?'informer-allow-release'].orValue('') == variables.applied || object.metadata.?annotations[?'informer-allow-release'].orValue('') == variables.applied"
    messageExpression: "'the CRD of release ' + variables.applied + ' drops the newer fields of release ' + variables.installed + ' from every object; leave out the CRDs to roll back, or to allow it, run `kubectl annotate --overwrite crd apps.example.com informer-allow-release=' + variables.applied + '`'"
    reason: Forbidden
  variables:
  - name: installed
    expression: "oldObject.spec.versions.filter(v, has(v.schema.openAPIV3Schema.description)).map(v, string(v.schema.openAPIV3Schema.description)).join('\\n').find('(?m)^Defined by the operator app-operator v*[0-9]+([.][0-9]+)*([-+][!-~]*)?$').find('[^ ]*$')"
  - name: applied
    expression: "object == null ? '' : object.spec.versions.filter(v, has(v.schema.openAPIV3Schema.description)).map(v, string(v.schema.openAPIV3Schema.description)).join('\\n').find('(?m)^Defined by the operator app-operator v*[0-9]+([.][0-9]+)*([-+][!-~]*)?$').find('[^ ]*$')"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: protect.apps.example.com
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/name: app-operator
spec:
  policyName: protect.apps.example.com
  validationActions:
  - Deny
