apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: things.a.io}
spec:
  group: a.io
  scope: Namespaced
  names: {plural: things, kind: Thing}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        x-kubernetes-validations:
        - {rule: "!has(self.prefix) || self.metadata.name.startsWith(self.prefix)", message: wrong prefix}
        - {rule: "self.metadata.name.matches('^[a-z][-a-z0-9]{0,51}$')", message: wrong name}
        properties:
          prefix: {type: string, maxLength: 9}
          small:
            type: array
            maxItems: 9
            items: {type: integer, x-kubernetes-validations: [{rule: self < 10}]}
          class: {type: string, x-kubernetes-validations: [{rule: self == oldSelf, message: is immutable}]}
          short:
            type: string
            maxLength: 9
            x-kubernetes-validations: [{rule: size(self) <= 2, messageExpression: "self + ' is long'"}]
          ratio: {type: number, x-kubernetes-validations: [{rule: self / 2.0 >= 0.5, message: too low}]}
          delay: {type: string, format: duration, x-kubernetes-validations: [{rule: "self < duration('1h')", message: too late}]}
          storage:
            type: string
            maxLength: 9
            x-kubernetes-validations: [{rule: "quantity(self).compareTo(quantity(oldSelf)) >= 0", message: shrinks}]
          step:
            type: integer
            x-kubernetes-validations:
            - {rule: "oldSelf.hasValue() ? self > oldSelf.value() : self == 1", optionalOldSelf: true, message: wrong step}
          zones:
            type: array
            maxItems: 9
            x-kubernetes-list-type: set
            items: {type: integer}
            x-kubernetes-validations: [{rule: self == oldSelf, message: is immutable}]
          disks:
            type: array
            maxItems: 9
            x-kubernetes-list-type: map
            x-kubernetes-list-map-keys: [id]
            items:
              type: object
              required: [id]
              properties:
                id: {type: integer}
                size: {type: integer, x-kubernetes-validations: [{rule: self >= oldSelf, message: shrinks}]}
          names:
            type: object
            properties:
              namespace: {type: integer, default: 1}
              a-b: {type: integer, default: 1}
              a_b: {type: integer, nullable: true}
            x-kubernetes-validations:
            - rule: has(self.__namespace__) && has(self.a__dash__b) && has(self.a_b)
              reason: FieldValueRequired
              fieldPath: .a_b
              message: set it
