//! A finding leads with the cause that the objects show.

use super::declared::*;
use super::*;

#[test]
fn delete_of_a_foreign_object_is_not_blamed_on_a_missed_event() {
    let explorer = explorer(MAPS, |site| match site.cached("a") {
        Some(_) => site.delete(MAPS, "a"),
        None => Ok(()),
    });
    let finding = only_finding(
        explorer.step("own map", put_config("a", "v1")),
        "restart/2",
        "configmaps default/a",
        "deletes it",
    );
    assert!(finding.cause.starts_with("the controller deletes an object that it has not created"), "{finding}");
}

#[test]
fn two_keys_that_write_one_field_are_named() {
    let explorer = explorer(PODS, |site| {
        site.api(MAPS).merge_patch(&key("shared"), &json!({"data": {"image": site.image()}}))?;
        Ok(())
    });
    let other = "{apiVersion: example.com/v1, kind: Site, metadata: {name: b}, spec: {image: v2}}";
    let explorer = explorer.manifest(config("shared", "v0")).step("second", move |cluster| cluster.apply(other));
    let finding = only_finding(explorer, "restart/2", "configmaps default/shared", "data.image");
    assert!(finding.cause.contains("two keys write this field"), "{finding}");
}

#[test]
fn condition_that_stays_after_a_fault_is_named_by_its_type() {
    let explorer = declared(|it| match it.apply(service()) {
        Ok(_) => Ok(End::complete()),
        Err(error) => it.report([Condition::new("Error", true, "Failed", "")]).and(Err(error)),
    });
    let report = explorer.step("create", image("v1")).replay("rejected/1/1").unwrap();
    let finding = found(&report, "rejected/1/1", "sites.example.com default/a", "it has the condition Error");
    assert!(finding.cause.contains("Condition::absent"), "{finding}");
}

#[test]
fn stuck_deletion_names_its_finalizer() {
    let explorer = explorer(MAPS, |site| {
        let cleanup = || site.live(MAPS, "credentials")?.map(drop).ok_or(ReconcileError::give_up("no credentials"));
        site.api(SITES).reconcile_finalizer(&site.object, "example.com/cleanup", cleanup)?;
        Ok(())
    });
    let explorer = explorer.manifest(config("credentials", "v1")).step("delete", delete);
    let report =
        explorer.step("clean up", |cluster| cluster.delete("configmaps", "credentials")).replay("down/2/3").unwrap();
    let finding = found(&report, "down/2/3", "sites.example.com default/a", "finalizer \"example.com/cleanup\"");
    assert!(finding.cause.contains("does not remove its finalizer"), "{finding}");
}

#[test]
fn lasting_failure_names_its_first_step() {
    let explorer =
        explorer(MAPS, |site| if site.image() == "v1" { Ok(()) } else { Err(ReconcileError::give_up("no")) });
    let explorer = explorer.step("break", image("v2")).step("again", image("v3")).step("delete", delete);
    let finding = only_finding(explorer, "clean", "sites.example.com default/a", "failed until it was deleted");
    assert_eq!(finding.cause, "a reconcile keeps failing since \"break\"");
}
