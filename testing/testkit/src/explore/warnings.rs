//! The check that the server has no warning for the controller's requests.

use super::difference::Difference;
use informer_sim::__private::ClientWarning;

pub(super) fn difference(ClientWarning { resource, key, text }: &ClientWarning) -> Difference {
    let object_id = format!("{resource} {key}");
    match text.strip_prefix("unknown field ") {
        Some(path) => {
            let cause = "the controller writes a field that is not in the schema, so a cluster drops it; correct its name, or \
                         add it to the CRD";
            let field_ref = (object_id, path.trim_matches('"').to_owned());
            Difference { field_ref, ..Difference::new("", format!("the server warns: {text}")) }.because(cause)
        }
        None => {
            let text = if resource == "secrets" { "(left out, because it may quote the Secret)" } else { text };
            Difference::new(&object_id, format!("the server warns: {text}"))
                .because("the server warns about a request of the controller")
        }
    }
}
