use super::*;
use alloc::string::ToString;
use alloc::vec;
use informer_core::object::Key;
use serde_json::json;

const SITES: Resource = Resource::namespaced("example.com", "v1", "sites", "Site");
const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");
const NODES: Resource = Resource::cluster("", "v1", "nodes", "Node");

fn kind(resource: Resource, namespaces: &[&str]) -> KindUse {
    KindUse { resource, namespaces: namespaces.iter().map(ToString::to_string).collect(), is_optional: false }
}

fn controller(namespaces: &[&str]) -> ControllerUse {
    ControllerUse {
        name: "site".into(),
        parents: Some(kind(SITES, namespaces)),
        children: vec![kind(PODS, namespaces)],
        status: StatusUse::Always,
        has_reconciler: true,
        ..ControllerUse::default()
    }
}

fn needs_of(controller: &ControllerUse) -> Needs {
    let mut needs = Needs::new("ops");
    needs.add_controller(controller);
    needs
}

fn permission(namespace: &str, resource: &str, name: &str, verb: &str) -> Permission {
    let group = if resource.starts_with("sites") { "example.com" } else { "" };
    let access = Access { group: group.into(), resource: resource.into(), name: name.into(), verb: verb.into() };
    Permission { namespace: namespace.into(), access }
}

fn printed(needs: &Needs) -> Vec<String> {
    let lines = |(namespace, rules): (String, Vec<PolicyRule>)| {
        rules.into_iter().map(move |rule| format!("{namespace}: {rule}"))
    };
    roles(needs).into_iter().flat_map(lines).collect()
}

fn severity(needs: &Needs, resource: &str, verb: &str) -> Option<Severity> {
    let mut matching = needs.permissions().filter(|(it, _)| it.access.resource == resource && it.access.verb == verb);
    matching.next().map(|(_, reason)| reason.severity)
}

#[test]
fn roles_have_the_verbs_of_children_status_and_election() {
    let mut needs = needs_of(&controller(&[""]));
    needs.add_election(&Key::new("ops", "lock"));
    let expected = [
        r#": {apiGroups: [""], resources: [events], verbs: [list]}"#,
        r#": {apiGroups: [""], resources: [pods], verbs: [get, list, watch, create, patch, delete]}"#,
        ": {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}",
        ": {apiGroups: [example.com], resources: [sites], verbs: [get, list, watch, patch]}",
        ": {apiGroups: [example.com], resources: [sites/finalizers], verbs: [update]}",
        ": {apiGroups: [example.com], resources: [sites/status], verbs: [patch]}",
        "ops: {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}",
        r#"ops: {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: ["lock"], verbs: [get, list, watch, update]}"#,
    ];
    assert_eq!(printed(&needs), expected);
}

#[test]
fn roles_omit_what_a_broader_rule_grants() {
    let mut needs = Needs::new("ops");
    needs.add_stated(&Need::new(PODS, &["get", "delete"]).named("a"), &["shop".into()], "");
    needs.add_stated(&Need::new(PODS, &["get"]).cluster_wide(), &["shop".into()], "");
    needs.add_stated(&Need::new(NODES, &["get"]).in_own_namespace(), &["shop".into()], "");
    let expected = [
        r#": {apiGroups: [""], resources: [nodes], verbs: [get]}"#,
        r#": {apiGroups: [""], resources: [pods], verbs: [get]}"#,
        r#"shop: {apiGroups: [""], resources: [pods], resourceNames: ["a"], verbs: [delete]}"#,
    ];
    assert_eq!(printed(&needs), expected);
}

#[test]
fn severity_is_the_highest_of_the_declarations() {
    let plain = controller(&["shop"]);
    assert_eq!(severity(&needs_of(&plain), "sites", "patch"), Some(Severity::Warning));
    for stricter in
        [ControllerUse { has_finalizer: true, ..plain.clone() }, ControllerUse { has_rollout: true, ..plain.clone() }]
    {
        assert_eq!(severity(&needs_of(&stricter), "sites", "patch"), Some(Severity::NotReady));
    }
    let released = ControllerUse { status: StatusUse::Possible, ..plain.clone() };
    assert_eq!(severity(&needs_of(&released), "sites/status", "patch"), Some(Severity::Warning));
    let agent = ControllerUse { status: StatusUse::Never, ..plain.clone() };
    assert_eq!(severity(&needs_of(&agent), "sites/status", "patch"), None);

    let optional =
        needs_of(&ControllerUse { children: vec![KindUse { is_optional: true, ..kind(PODS, &["shop"]) }], ..plain });
    assert_eq!(severity(&optional, "pods", "create"), Some(Severity::Warning));
    assert_eq!(severity(&optional, "pods", "watch"), Some(Severity::NotReady));
}

#[test]
fn lists_that_protect_children_are_required() {
    let needs = |kinds: &[(&str, &str)]| {
        let children =
            kinds.iter().map(|(group, plural)| kind(Resource::dynamic(group, "v1", plural, "", true), &["a"]));
        needs_of(&ControllerUse { children: children.collect(), ..controller(&["a"]) })
    };
    let set = needs(&[("apps", "statefulsets")]);
    assert_eq!(severity(&set, "persistentvolumeclaims", "list"), Some(Severity::NotReady));
    assert_eq!(severity(&set, "pods", "list"), Some(Severity::Optional), "it has no configuration to prune");
    assert_eq!(severity(&needs(&[("batch", "cronjobs"), ("", "secrets")]), "pods", "list"), Some(Severity::NotReady));

    let custom = needs(&[("example.org", "databases"), ("", "secrets")]);
    assert_eq!(severity(&custom, "persistentvolumeclaims", "list"), Some(Severity::Optional), "for a rollback");
    assert_eq!(severity(&custom, "statefulsets", "list"), Some(Severity::Optional), "for a rollback");
    assert_eq!(severity(&custom, "pods", "list"), None);
}

#[test]
fn events_of_cluster_scoped_parents_and_abandoned_cleanups_have_their_namespaces() {
    let parents = Some(kind(NODES, &[""]));
    let needs = needs_of(&ControllerUse { parents, has_cleanup_deadline: true, ..ControllerUse::default() });
    let expected = [
        r#": {apiGroups: [""], resources: [nodes], verbs: [list, watch]}"#,
        "default: {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}",
        "ops: {apiGroups: [events.k8s.io], resources: [events], verbs: [create]}",
    ];
    assert_eq!(printed(&needs), expected);
}

#[test]
fn waiver_of_a_safety_check_is_refused() {
    use crate::volumes::{CLAIMS, STATEFUL_SETS};
    let secrets = Resource::namespaced("", "v1", "secrets", "Secret");
    let validate = |children: &[&Resource], waived: Resource| {
        let children = children.iter().map(|resource| kind((*resource).clone(), &["a"])).collect();
        let mut needs = Needs::new("ops");
        needs.waive(&Need::new(waived, &["list"]));
        needs.extend(&needs_of(&ControllerUse { children, ..controller(&["a"]) }));
        needs.validate()
    };
    let error = validate(&[&STATEFUL_SETS], CLAIMS).unwrap_err();
    assert!(error.starts_with("`list` on persistentvolumeclaims cannot be waived, because the controller"), "{error}");
    assert!(validate(&[&STATEFUL_SETS, &secrets], PODS).is_err());
    assert_eq!(validate(&[&STATEFUL_SETS], PODS), Ok(()), "without configuration, Pods only explain `Ready`");
}

#[test]
fn waived_verb_is_not_printed_but_still_declared() {
    let mut needs = needs_of(&controller(&["a", "b"]));
    needs.waive(&Need::new(PODS, &["delete"]).in_namespace("a"));
    needs.waive(&Need::new(PODS, &["get"]));
    let pods: Vec<_> = printed(&needs).into_iter().filter(|rule| rule.contains("pods")).collect();
    assert!(
        pods[0].ends_with("[list, watch, create, patch]}")
            && pods[1].ends_with("[list, watch, create, patch, delete]}")
    );
    assert!(needs.covers(&permission("a", "pods", "web", "delete")));
}

#[test]
fn request_is_covered_only_in_the_declared_namespaces() {
    let needs = needs_of(&controller(&["shop"]));
    assert!(needs.covers(&permission("shop", "sites/status", "a", "patch")));
    for outside in [
        permission("other", "pods", "a", "get"),
        permission("", "pods", "", "list"),
        permission("shop", "pods", "a", "update"),
        permission("shop", "pods/eviction", "a", "create"),
    ] {
        assert!(!needs.covers(&outside), "{outside}");
    }
    assert!(needs_of(&controller(&[""])).covers(&permission("other", "pods", "a", "get")));
}

#[test]
fn invalid_need_names_its_cause() {
    for (need, cause) in [
        (Need::new(PODS, &["gett"]), "\"gett\" is not an RBAC verb; use get, list"),
        (Need::new(PODS, &["*"]), "\"*\" is not an RBAC verb"),
        (Need::new(PODS, &[]), "it has no verb"),
        (Need::new(PODS, &["get"]).subresource("/log"), "must not contain a slash"),
        (Need::new(PODS, &["get"]).in_namespace(""), "\"\" is not a valid namespace"),
    ] {
        let mut needs = Needs::new("ops");
        needs.waive(&need);
        let error = needs.validate().unwrap_err();
        assert!(error.starts_with("invalid need of pods: ") && error.contains(cause), "{error}");
    }
}

#[test]
fn rules_review_matches_as_rbac_does() {
    let allows = |rule: Value, resource: &str, name: &str| {
        RulesReview(json!({"status": {"resourceRules": [rule]}})).allows(&permission("a", resource, name, "get").access)
    };
    let rule = |resource: &str| json!({"apiGroups": [""], "resources": [resource], "verbs": ["get"]});
    assert!(
        allows(rule("pods"), "pods", "web")
            && allows(rule("*"), "pods/log", "")
            && allows(rule("*/log"), "pods/log", "")
    );
    assert!(
        !allows(rule("pods"), "pods/log", "")
            && !allows(rule("pods/*"), "pods/log", "")
            && !allows(rule("*"), "sites", "")
    );
    let named = json!({"apiGroups": ["*"], "resources": ["pods"], "resourceNames": ["web"], "verbs": ["*"]});
    assert!(allows(named.clone(), "pods", "web") && !allows(named.clone(), "pods", "db") && !allows(named, "pods", ""));
}

#[test]
fn report_groups_verbs_and_namespaces_and_escapes_text() {
    let needs = needs_of(&ControllerUse { name: "si\x1bte".into(), ..controller(&["a", "b"]) });
    let is_denied =
        |it: &Permission| it.access.resource == "pods" && matches!(&*it.access.verb, "create" | "delete" | "get");
    let mut findings = Findings { user: Some("eve".into()), ..Findings::default() };
    let denied = needs.permissions().map(|(it, _)| it).filter(|it| is_denied(it)).collect();
    findings.add_denials(&needs.weigh(&denied, Severity::Blocking));
    let report = CheckReport::from(findings);
    let text = report.to_string();
    let lines: Vec<_> = text.lines().collect();
    assert!(
        lines[0].starts_with("warning: missing permission: get on pods in the namespaces a, b, needed because"),
        "{text}"
    );
    assert!(
        lines[1].starts_with("error: missing permission: create, delete on pods in the namespaces a, b,"),
        "{text}"
    );
    assert!(
        lines[1].ends_with(
            r#"te manages pods; add {apiGroups: [""], resources: [pods], verbs: [create, delete]} to a Role in each"#
        ),
        "{text}"
    );
    assert_eq!((lines[2], report.exit_code()), ("Checked as eve: 1 error, 1 warning.", 2));
    assert!(!text.contains('\x1b'));
    assert_eq!(CheckReport::from(Findings { unchecked: vec!["no".into()], ..Findings::default() }).exit_code(), 3);
}

fn definition(spec: &Value) -> Value {
    let schema = json!({"type": "object", "properties": {"metadata": {"properties": {"name": {}}}, "spec": spec}});
    let version = |name: &str, storage: bool| json!({"name": name, "served": true, "storage": storage, "subresources": {"status": {}}, "schema": {"openAPIV3Schema": schema}});
    let names = json!({"plural": "sites", "kind": "Site"});
    let versions = [version("v1", false), version("v2", true)];
    json!({"kind": "CustomResourceDefinition", "spec": {"group": "example.com", "scope": "Namespaced", "names": names, "versions": versions}})
}

fn expecting(spec: &Value) -> Needs {
    let mut needs = needs_of(&controller(&[""]));
    needs.expect_definition(definition(spec));
    needs
}

fn lacking(expected: &Value, installed: &Value) -> Vec<String> {
    let kinds = json!([{"group": "example.com", "version": "v1", "kind": "Site"}]);
    let schema = json!({"type": "object", "properties": {"spec": installed}, "x-kubernetes-group-version-kind": kinds});
    let document = json!({"components": {"schemas": {"com.example.v1.Site": schema, "com.example.v1.OldSite": {}}}});
    expecting(expected).expected_versions()[0].compare_schema(document.to_string().as_bytes()).unwrap().lacking
}

#[test]
fn only_the_watched_version_of_a_crd_is_expected() {
    let versions = |needs: &Needs| Vec::from_iter(needs.expected_versions().iter().map(ExpectedVersion::api_version));
    assert_eq!(versions(&expecting(&json!({}))), ["example.com/v1"]);
    let mut unwatched = Needs::new("ops");
    unwatched.expect_definition(definition(&json!({})));
    assert_eq!(versions(&unwatched), ["example.com/v2"]);
}

#[test]
fn schema_lacks_fields_types_and_enum_values_but_may_have_more() {
    let object = |properties: Value| json!({"type": "object", "properties": properties});
    let list = |properties: Value| json!({"type": "array", "items": object(properties)});
    let map = |properties: Value| json!({"type": "object", "additionalProperties": object(properties)});
    let old = object(json!({
        "tier": {"type": "string", "enum": ["a"]}, "size": {"type": "integer"}, "ports": list(json!({})), "users": map(json!({})),
    }));
    let new = object(json!({
        "tier": {"type": "string", "enum": ["a", "b", null]}, "size": {"x-kubernetes-int-or-string": true}, "tls": object(json!({"key": {}})),
        "ports": list(json!({"name": {"type": "string"}})), "users": map(json!({"role": {"type": "string"}})),
    }));
    let expected = [
        "the field spec.ports[*].name",
        "the field spec.tls",
        "the field spec.users.*.role",
        "the type int-or-string of spec.size (it has integer)",
        "the value \"b\" of spec.tier",
    ];
    assert_eq!(lacking(&new, &old), expected);
    assert_eq!(lacking(&old, &new), [""; 0]);

    let free = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    assert_eq!(lacking(&new, &free), [""; 0]);
    assert_eq!(lacking(&free, &new), [""; 0]);
    assert_eq!(lacking(&free, &json!({"type": "object"})), ["the field spec.*"]);

    let entries = |allowed: bool| json!({"type": "object", "additionalProperties": allowed});
    let nested = object(json!({"size": {"type": "integer"}, "tls": object(json!({"key": {}}))}));
    assert_eq!(lacking(&nested, &entries(true)), ["the field spec.tls.key"]);
    assert_eq!(lacking(&nested, &entries(false)), ["the field spec.size", "the field spec.tls"]);
    for schema in [entries(true), entries(false), free] {
        assert_eq!(lacking(&schema, &schema), [""; 0]);
    }
}

#[test]
fn document_without_the_kind_gives_no_result() {
    let needs = expecting(&json!({}));
    for document in ["", "[]", r#"{"components": {"schemas": {"Site": 1}}}"#] {
        assert_eq!(needs.expected_versions()[0].compare_schema(document.as_bytes()), None);
    }
}

#[test]
fn discovery_shows_the_scope_and_the_status_subresource() {
    let needs = expecting(&json!({}));
    let compare = |list: Value| needs.expected_versions()[0].compare_discovery(&list);
    let sites = |namespaced: bool| json!({"name": "sites", "kind": "Site", "namespaced": namespaced});
    assert_eq!(compare(Value::Null), Served::No);
    assert_eq!(compare(json!({"resources": [sites(true), {"name": "sites/status"}]})), Served::Yes(vec![]));
    let lacking = vec!["the scope Namespaced".into(), "the status subresource".into()];
    assert_eq!(compare(json!({"resources": [sites(false)]})), Served::Yes(lacking));
}

#[test]
fn denial_in_one_namespace_does_not_block_the_others() {
    let needs = needs_of(&controller(&["a", "b"]));
    let worst = |is_denied: fn(&Permission) -> bool| {
        let denied = needs.permissions().map(|(it, _)| it).filter(|it| is_denied(it)).collect();
        needs.weigh(&denied, Severity::Blocking).iter().map(|(_, reason)| reason.severity).max().unwrap()
    };
    assert_eq!(worst(|it| it.namespace == "a"), Severity::Warning);
    assert_eq!(worst(|it| it.namespace == "a" && it.access.resource == "sites/status"), Severity::NotReady);
    assert_eq!(worst(|it| it.access.resource == "sites/status"), Severity::Blocking);
    assert_eq!(worst(|_| true), Severity::Blocking);
}

#[test]
fn refused_verb_is_a_suspect_if_it_is_required_or_a_parent_needs_it() {
    let permission = |namespace: &str, verb: &str| Permission {
        namespace: namespace.into(),
        access: Access { group: String::new(), resource: "pods".into(), name: String::new(), verb: verb.into() },
    };
    // Declares `create` in one place, and returns the other namespaces to review after a refused apply.
    let elsewhere = |severity, declared_in: &str, refused_in: Option<&str>| {
        let mut needs = Needs::new("own");
        needs.add(permission(declared_in, "create"), &Reason { severity, declaration: "it is a test".into() });
        let usage = Usage {
            refused: refused_in.iter().map(|namespace| permission(namespace, "patch")).collect(),
            succeeded: vec![permission("worked", "create"), permission("other-verb", "delete")],
            parents: ["parent".into()].into(),
            children: vec![(PODS, ["child".into()].into()), (SITES, ["other-kind".into()].into())],
        };
        let suspect = needs.suspects(&[permission("", "patch").access].into(), &usage).pop()?;
        assert!(matches!(suspect.declared[..], [(_, Reason { severity: Severity::NotReady, .. })]));
        Some(Vec::from_iter(suspect.elsewhere.into_iter().map(|it| it.namespace)).join(" "))
    };
    assert_eq!(elsewhere(Severity::Optional, "", Some("a")), None);
    assert_eq!(elsewhere(Severity::Blocking, "", None).as_deref(), Some(""));
    assert_eq!(elsewhere(Severity::Blocking, "", Some("a")).as_deref(), Some(""));
    assert_eq!(elsewhere(Severity::Warning, "", None), None);
    assert_eq!(elsewhere(Severity::Warning, "a", Some("a")).as_deref(), Some(""));
    assert_eq!(elsewhere(Severity::Warning, "", Some("")).as_deref(), Some(""));
    assert_eq!(elsewhere(Severity::Warning, "", Some("a")).as_deref(), Some("worked child parent"));
}

#[test]
fn stated_update_implies_the_read_that_precedes_it() {
    for (subresource, read) in
        [("", Some("pods")), ("status", Some("pods")), ("scale", Some("pods/scale")), ("finalizers", None)]
    {
        let mut needs = Needs::new("ops");
        needs.add_stated(&Need::new(PODS, &["update"]).subresource(subresource), &["shop".into()], "it is stated");
        let reads = needs.permissions().filter(|(it, _)| it.access.verb == "get");
        let reads = Vec::from_iter(reads.map(|(it, reason)| (it.clone(), reason.severity)));
        assert_eq!(reads, Vec::from_iter(read.map(|read| (permission("shop", read, "", "get"), Severity::Warning))));
    }
}
