//! Keys that fail, give up or panic, and errors that are swallowed.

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
        let sites = factory.informer_of::<crate::types::Widget>(SITES);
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
#[ignore = "heavy"]
fn heavy_key_may_fail_until_a_later_step_but_may_not_panic() {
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
fn a_panic_of_a_predicate_mapper_or_handler_is_a_finding() {
    let explorer = |place: &'static str| {
        let explorer = Explorer::new(move |factory: &Factory| {
            let sites = factory.informer_of::<DynamicObject>(SITES);
            let check = move |here: &str| assert!(here != place, "no luck");
            sites.handle(move |_| check("handler"));
            let controller = Controller::new(sites.clone()).when_fn(move |_| {
                check("predicate");
                true
            });
            let controller = controller.watches_fn(&sites, move |_| {
                check("mapper");
                [key("a")]
            });
            Ok(controller.start(|_, _| Ok(Outcome::done())))
        });
        with_site(explorer)
    };
    for place in ["predicate", "mapper", "handler"] {
        let report = explorer(place).run().unwrap();
        assert!(found(&report, "clean", SITE, "panicked: no luck").difference.contains(place), "{report}");
        assert_masked(&clean_report(explorer(place).expect_failure("a")), "a: it causes a panic as expected");
    }
}

#[test]
fn a_panic_whose_retry_succeeds_is_a_finding() {
    let explorer = explorer(PODS, |site| {
        site.put(MAPS, "a", json!({})).expect("no luck");
        Ok(())
    });
    let report = explorer.run().unwrap();
    for id in ["lost-response/1/1", "rejected/1/1", "crash/1/1"] {
        found(&report, id, SITE, "a reconcile panicked: no luck");
    }
    passes(explorer.expect_failure(SITE));
}

#[test]
#[ignore = "heavy"]
fn heavy_swallowed_error_is_found_behind_requests_that_change_nothing() {
    let explorer = |fixed: bool| {
        explorer(PODS, move |site| {
            site.ensure(MAPS, "a", json!({}))?;
            site.api(MAPS).merge_patch(&key("a"), &json!({}))?;
            let result = match site.image() == "none" {
                true => site.live(MAPS, "b")?.map_or(Ok(()), |_| site.delete(MAPS, "b")),
                false => site.put(MAPS, "b", json!({"data": {"image": site.image()}})),
            };
            if fixed { result } else { Ok(()) }
        })
        .step("change", image("v2"))
        .step("remove", image("none"))
    };
    let report = explorer(false).run().unwrap();
    assert_eq!(report.findings.len(), 1, "{report}");
    for id in ["rejected/1/2", "rejected/2/1", "rejected/3/1"] {
        found(&report, id, "configmaps default/b", "it is missing");
    }
    assert_eq!(explorer(false).replay("rejected/2/2").unwrap().inapplicable, ["rejected/2/2"]);
    passes(explorer(true));
}

#[test]
fn a_later_delete_does_not_hide_a_key_that_gave_up_under_a_fault() {
    let reconcile = |site: &Site| site.put(MAPS, "a", json!({})).map_err(|_| ReconcileError::give_up("no luck"));
    let report = explorer(PODS, reconcile).step("delete", delete).replay("lost-response/1/1").unwrap();
    found(&report, "lost-response", SITE, r#"after "create", its reconcile still fails"#);
}

#[test]
fn an_exploration_that_would_check_nothing_is_an_error() {
    let without_steps = Explorer::new(|factory| Ok(start(factory, &MAPS, |_| Ok(())))).manifest(CRD);
    let error = without_steps.run().unwrap_err().to_string();
    assert!(error.contains("nothing was reconciled"), "{error}");
    let error = explorer(MAPS, |_| Ok(())).skip("crash/1").skip("crashes").run().unwrap_err().to_string();
    assert!(error.starts_with(r#"cannot skip "crashes": the kinds of fault are"#), "{error}");
}

#[test]
fn exploration_on_a_real_server_is_an_error() {
    const NAME: &str = "explorer::failures::exploration_on_a_real_server_is_an_error";
    if std::env::var_os("INFORMER_TEST_SERVER").is_some_and(|server| server == "real") {
        let error = explorer(MAPS, |_| Ok(())).run().unwrap_err();
        return assert!(error.to_string().contains("needs the simulator"), "{error}");
    }
    let mut test = std::process::Command::new(std::env::current_exe().unwrap());
    let output = test.args(["--exact", NAME]).env("INFORMER_TEST_SERVER", "real").output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
}

#[test]
fn expect_failure_matches_the_start_of_a_resource() {
    let explorer = || explorer(MAPS, |_| Err("no luck".into()));
    passes_fault(explorer().expect_failure("site"), "restart/0");
    found(&explorer().expect_failure("widget").run().unwrap(), "clean", SITE, "no luck");
}

#[test]
fn a_panic_when_the_inputs_are_created_afresh_is_masked() {
    let explorer = explorer(MAPS, |site| {
        assert!(site.image() == "v1" || !site.json["status"].is_null(), "no status");
        site.set_status(json!({"seen": true}))
    });
    let report = explorer.step("upgrade", image("v2")).replay("restart/0").unwrap();
    assert_eq!((report.findings.len(), report.runs), (0, 1), "{report}");
    assert_masked(&report, r#"after "upgrade" afresh has panicked (a reconcile panicked: no status)"#);
}
