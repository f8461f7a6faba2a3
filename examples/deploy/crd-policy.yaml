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
  matchConditions:
  - name: is-this-crd
    expression: "oldObject.metadata.name == 'apps.example.com'"
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - apiextensions.k8s.io
      apiVersions:
      - "*"
      operations:
      - UPDATE
      - DELETE
      resources:
      - customresourcedefinitions
      scope: "*"
  validations:
  - expression: "request.operation != 'DELETE' || oldObject.metadata.?annotations[?'informer-allow-deletion'].orValue('') == 'true'"
    message: "deleting this CRD deletes all of its objects and their children; to allow that, run `kubectl annotate --overwrite crd apps.example.com informer-allow-deletion=true`. If you are deleting the operator's manifests, this policy goes with them, and a second attempt deletes the CRD"
    reason: Forbidden
  - expression: "variables.applied == '' || variables.installed == '' || !variables.isLower || variables.isEquivalent || oldObject.metadata.?annotations[?'informer-allow-release'].orValue('') == variables.applied || object.metadata.?annotations[?'informer-allow-release'].orValue('') == variables.applied"
    messageExpression: "'the CRD of release ' + variables.applied + ' differs from that of release ' + variables.installed + ' in a schema or the conversion, and an older schema drops the newer fields from every object; leave out the CRDs to roll back, or to allow it, run `kubectl annotate --overwrite crd apps.example.com informer-allow-release=' + variables.applied + '`'"
    reason: Forbidden
  variables:
  - name: installed
    expression: "oldObject.spec.versions.filter(v, has(v.schema.openAPIV3Schema.description)).map(v, string(v.schema.openAPIV3Schema.description)).join('\\n').find('(?m)^Defined by the operator app-operator v*[0-9]+([.][0-9]+)*([-+][!-~]*)?$').find('[^ ]*$')"
  - name: applied
    expression: "object == null ? '' : object.spec.versions.filter(v, has(v.schema.openAPIV3Schema.description)).map(v, string(v.schema.openAPIV3Schema.description)).join('\\n').find('(?m)^Defined by the operator app-operator v*[0-9]+([.][0-9]+)*([-+][!-~]*)?$').find('[^ ]*$')"
  - name: isLower
    expression: "variables.applied.find('[0-9.]+').findAll('[0-9]+').map(n, '00000000000000000000'.substring(size(n)) + n).join().find('^.*[1-9]') + ' ' + [variables.applied.lowerAscii().find('^v*[0-9.]+-[a-z]+[0-9.]*').find('-.*')].map(suffix, suffix.find('[a-z]+') in ['alpha', 'beta', 'rc'] ? suffix.find('[a-z]+') + suffix.findAll('[0-9]+').map(n, '00000000000000000000'.substring(size(n)) + n).join().find('^.*[1-9]') : 'release')[0] < variables.installed.find('[0-9.]+').findAll('[0-9]+').map(n, '00000000000000000000'.substring(size(n)) + n).join().find('^.*[1-9]') + ' ' + [variables.installed.lowerAscii().find('^v*[0-9.]+-[a-z]+[0-9.]*').find('-.*')].map(suffix, suffix.find('[a-z]+') in ['alpha', 'beta', 'rc'] ? suffix.find('[a-z]+') + suffix.findAll('[0-9]+').map(n, '00000000000000000000'.substring(size(n)) + n).join().find('^.*[1-9]') : 'release')[0]"
  - name: isEquivalent
    expression: "object.spec.?conversion == oldObject.spec.?conversion && size(object.spec.versions) == size(oldObject.spec.versions) && oldObject.spec.versions.all(old, object.spec.versions.exists(new, new.name == old.name) && object.spec.versions.all(new, !(new.name == old.name || new.storage && old.storage) || old.schema.openAPIV3Schema.all(k, k == 'description' || k in new.schema.openAPIV3Schema && old.schema.openAPIV3Schema[k] == new.schema.openAPIV3Schema[k]) && new.schema.openAPIV3Schema.all(k, k == 'description' || k in old.schema.openAPIV3Schema && new.schema.openAPIV3Schema[k] == old.schema.openAPIV3Schema[k])))"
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
