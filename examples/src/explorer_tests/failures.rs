//! Keys that fail, give up or panic.

use super::*;

const SITE: &str = "sites.example.com default/a";

#[test]
fn a_key_that_never_succeeds_is_a_finding_without_any_fault() {
    let reconcilers: [fn(&Site) -> Result; 3] =
        [|_| Err("no luck".into()), |_| Err(ReconcileError::give_up("no luck")), |_| panic!("no luck")];
    for reconcile in reconcilers {
        found(&explorer(MAPS, reconcile).run().unwrap(), "clean", SITE, "no luck");
        found(&explorer(MAPS, reconcile).step("delete", delete).run().unwrap(), "clean", SITE, "no luck");
        found(&explorer(MAPS, reconcile).expect_failure("b").run().unwrap(), "clean", SITE, "no luck");
    }
    for expected in ["a", "default/", SITE] {
        let report = explorer(MAPS, reconcilers[0]).expect_failure(expected).replay("down/1/1").unwrap();
        report.assert_clean();
        assert_masked(&report, "default/a: its reconcile fails as expected");
    }
}

#[test]
fn an_object_that_does_not_decode_is_a_finding() {
    let explorer = Explorer::new(|factory: &Factory| {
        let sites = factory.informer_of::<crate::reconcile::Widget>(SITES);
        Ok(Controller::new(sites).start(|_, _| Ok(Outcome::done())))
    });
    let broken = "{apiVersion: example.com/v1, kind: Site, metadata: {name: a}, spec: {text: [1]}}";
    found(&explorer.manifest(CRD).manifest(broken).run().unwrap(), "clean", SITE, "still fails");
}

#[test]
fn a_key_that_fails_only_after_a_fault_is_a_finding() {
    let explorer = |fixed: bool| {
        // Nothing watches the ConfigMap, so without a fault there is one reconcile.
        explorer(PODS, move |site| match site.api(MAPS).create("default", &json!({"metadata": {"name": "a"}})) {
            Err(error) if fixed && error.is_already_exists() => Ok(()),
            result => Ok(result.map(drop)?),
        })
    };
    found(&explorer(false).run().unwrap(), "lost-response/1/1", SITE, "already exists");
    passes(explorer(true));
}

#[test]
fn a_key_may_fail_until_a_later_step_but_may_not_panic() {
    let explorer = |panics: bool| {
        explorer(MAPS, move |site| match site.image() == "v2" {
            true => site.put(MAPS, "a", json!({})),
            false if panics => panic!("unknown image"),
            false => Err("unknown image".into()),
        })
        .step("repair", image("v2"))
        .step("delete", delete)
    };
    assert_masked(&clean_report(explorer(false)), "fails after a step, and recovers later");
    found(&explorer(true).run().unwrap(), "clean", SITE, "panicked: unknown image");
}

#[test]
fn exploration_on_a_real_server_is_an_error() {
    const NAME: &str = "explorer_tests::failures::exploration_on_a_real_server_is_an_error";
    if std::env::var_os("INFORMER_TEST_SERVER").is_some_and(|server| server == "real") {
        let error = explorer(MAPS, |_| Ok(())).run().unwrap_err();
        return assert!(error.to_string().contains("needs the simulator"), "{error}");
    }
    let mut test = std::process::Command::new(std::env::current_exe().unwrap());
    let output = test.args(["--exact", NAME]).env("INFORMER_TEST_SERVER", "real").output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
}
