//! The fields that a CRD may have, and their JSON types. The type is recursive, so `builtin.txt` cannot describe it.

use crate::schema::items;
use serde_json::Value;

/// The fields of each struct, as `name:type`. `[]` starts a list and `{}` a map.
fn fields_of(name: &str) -> &'static str {
    match name {
        "Spec" => {
            "group:string scope:string names:Names versions:[]Version conversion:Conversion preserveUnknownFields:bool"
        }
        "Names" => "plural:string singular:string kind:string listKind:string shortNames:[]string categories:[]string",
        "Conversion" => "strategy:string webhook:any",
        "Version" => {
            "name:string served:bool storage:bool deprecated:bool deprecationWarning:string schema:Validation \
             subresources:Subresources additionalPrinterColumns:[]Column selectableFields:[]Selectable"
        }
        "Validation" => "openAPIV3Schema:Schema",
        "Subresources" => "status:Status scale:Scale",
        "Scale" => "specReplicasPath:string statusReplicasPath:string labelSelectorPath:string",
        "Column" => "name:string type:string format:string description:string priority:integer jsonPath:string",
        "Selectable" => "jsonPath:string",
        "Rule" => {
            "rule:string message:string messageExpression:string reason:string fieldPath:string optionalOldSelf:bool"
        }
        "Schema" => {
            "type:string description:string properties:{}Schema items:SchemaOrList required:[]string format:string \
             default:any enum:[]any nullable:bool additionalProperties:SchemaOrBool title:string pattern:string \
             minimum:number maximum:number exclusiveMinimum:bool exclusiveMaximum:bool multipleOf:number \
             minLength:integer maxLength:integer minItems:integer maxItems:integer uniqueItems:bool \
             minProperties:integer maxProperties:integer allOf:[]Schema anyOf:[]Schema oneOf:[]Schema not:Schema \
             example:any externalDocs:any id:string $schema:string $ref:string patternProperties:any dependencies:any \
             additionalItems:any definitions:any x-kubernetes-preserve-unknown-fields:bool \
             x-kubernetes-embedded-resource:bool x-kubernetes-int-or-string:bool x-kubernetes-list-type:string \
             x-kubernetes-list-map-keys:[]string x-kubernetes-map-type:string x-kubernetes-validations:[]Rule"
        }
        _ => "",
    }
}

/// The fields of a CRD that are unknown or have the wrong type.
#[derive(Default)]
pub(crate) struct Misfits {
    /// The paths of unknown fields.
    pub(crate) unknown: Vec<String>,
    /// A message about the first value of the wrong type.
    pub(crate) mistyped: Option<String>,
}

/// Removes the unknown fields from the spec of a CRD.
pub(crate) fn prune(crd: &mut Value) -> Misfits {
    let mut misfits = Misfits::default();
    if let Some(spec) = crd.get_mut("spec") {
        misfits.visit(spec, "Spec", "spec");
    }
    misfits
}

impl Misfits {
    /// Checks `value` and its members against the Go type `kind`, and records the first mismatch.
    fn visit(&mut self, value: &mut Value, kind: &str, path: &str) {
        let (expected, fits) = match kind {
            _ if value.is_null() => return,
            "any" => return,
            "SchemaOrBool" if value.is_boolean() => return,
            "SchemaOrList" if items(value).iter().any(Value::is_object) => return,
            "SchemaOrBool" | "SchemaOrList" => return self.visit(value, "Schema", path),
            "string" => ("a string", value.is_string()),
            "bool" => ("a boolean", value.is_boolean()),
            "number" => ("a number", value.is_number()),
            "integer" => ("an integer", value.as_f64().is_some_and(|number| number.fract() == 0.0)),
            _ if kind.starts_with("[]") => ("an array", value.is_array()),
            _ => ("an object", value.is_object()),
        };
        if !fits {
            self.mistyped.get_or_insert_with(|| format!("{path} must be {expected}"));
        } else if let Value::Array(list) = value {
            for (at, item) in list.iter_mut().enumerate() {
                self.visit(item, &kind[2..], &format!("{path}[{at}]"));
            }
        } else if let Value::Object(fields) = value {
            fields.retain(|name, value| {
                let declared = || fields_of(kind).split(' ').find_map(|it| it.strip_prefix(&**name)?.strip_prefix(':'));
                let kind = kind.strip_prefix("{}").or_else(declared);
                let path = format!("{path}.{name}");
                match kind {
                    Some(kind) => self.visit(value, kind, &path),
                    None => self.unknown.push(path),
                }
                kind.is_some()
            });
        }
    }
}
