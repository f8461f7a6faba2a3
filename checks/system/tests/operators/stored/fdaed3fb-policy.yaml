---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: sites.released.example.com
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  group: released.example.com
  names:
    kind: Site
    plural: sites
  scope: Namespaced
  versions:
  - name: v1
    schema:
      openAPIV3Schema:
        type: object
        description: "Defined by the operator site-operator 2"
        properties:
          spec:
            type: object
            properties:
              image:
                type: string
              tier:
                type: string
                enum:
                - free
                - paid
          status:
            type: object
            properties:
              record:
                type: string
    served: true
    storage: true
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: protect.sites.released.example.com
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/name: site-operator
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
      - sites.released.example.com
      resources:
      - customresourcedefinitions
  validations:
  - expression: "request.operation != 'DELETE' || oldObject.metadata.?annotations[?'informer-allow-deletion'].orValue('') == 'true'"
    message: "deleting this CRD deletes all of its objects and their children; to allow that, run `kubectl annotate --overwrite crd sites.released.example.com informer-allow-deletion=true`. If you are deleting the operator's manifests, this policy goes with them, and a second attempt deletes the CRD"
    reason: Forbidden
  - expression: "variables.applied == '' || variables.applied.find('[0-9.]+').findAll('[0-9]+').map(n, '00000000000000000000'.substring(size(n)) + n).join() >= variables.installed.find('[0-9.]+').findAll('[0-9]+').map(n, '00000000000000000000'.substring(size(n)) + n).join().find('^.*[1-9]') || oldObject.metadata.?annotations[?'informer-allow-release'].orValue('') == variables.applied || object.metadata.?annotations[?'informer-allow-release'].orValue('') == variables.applied"
    messageExpression: "'the CRD of release ' + variables.applied + ' drops the newer fields of release ' + variables.installed + ' from every object; leave out the CRDs to roll back, or to allow it, run `kubectl annotate --overwrite crd sites.released.example.com informer-allow-release=' + variables.applied + '`'"
    reason: Forbidden
  variables:
  - name: installed
    expression: "oldObject.spec.versions.filter(v, has(v.schema.openAPIV3Schema.description)).map(v, string(v.schema.openAPIV3Schema.description)).join('\\n').find('(?m)^Defined by the operator site-operator v*[0-9]+([.][0-9]+)*([-+][!-~]*)?$').find('[^ ]*$')"
  - name: applied
    expression: "object == null ? '' : object.spec.versions.filter(v, has(v.schema.openAPIV3Schema.description)).map(v, string(v.schema.openAPIV3Schema.description)).join('\\n').find('(?m)^Defined by the operator site-operator v*[0-9]+([.][0-9]+)*([-+][!-~]*)?$').find('[^ ]*$')"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: protect.sites.released.example.com
  annotations:
    argocd.argoproj.io/sync-options: "Prune=false,Delete=false"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/name: site-operator
spec:
  policyName: protect.sites.released.example.com
  validationActions:
  - Deny
