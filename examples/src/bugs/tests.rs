use super::CASES;

#[test]
#[ignore = "heavy"]
fn heavy_each_bug_is_replayed_by_its_fault_and_its_fix_is_clean() {
    let expected = [
        ("stale/3/databases.example.com/3", "persistentvolumeclaims default/db-data", "deleted 1 time(s) instead of 0"),
        ("crash/2/1", "persistentvolumeclaims default/db-1", "exists but should not"),
        ("crash/1/1", "secrets default/db-tls", "is missing"),
        ("missed/2/3", "secrets monitoring/db", "exists but should not"),
        ("stale/3/databases.example.com/1", "persistentvolumeclaims default/db-1", "deleted 1 time(s) instead of 0"),
        ("lost-response/1/1", "pods default/db-migrate-*", "there are 2 instead of 1"),
        ("clean", "databases.example.com default/db", "still being written"),
    ];
    for (case, (id, object, difference)) in CASES.into_iter().zip(expected) {
        let report = case.explorer(false).replay(id).unwrap();
        let [finding] = &report.findings[..] else { panic!("{}: {report}", case.title) };
        assert_eq!((&*finding.id, &*finding.object), (id, object));
        assert!(finding.difference.contains(difference), "{finding}");
        case.explorer(true).replay(id).unwrap().assert_clean();
    }
}

#[test]
fn exploration_finds_the_faults_that_are_not_skipped_or_ignored() {
    let explorer = CASES[2].explorer(false).skip("lost-response").skip("rejected").skip("missed");
    let ids: Vec<String> = explorer.run().unwrap().findings.into_iter().map(|finding| finding.id).collect();
    assert_eq!(ids, ["crash/1/1"]);
    assert_eq!(explorer.replay("crash/1/9").unwrap().inapplicable, ["crash/1/9"]);
    for id in ["", "crash/1/0", "crash/2/1", "down/1/0", "lag/1/nothings"] {
        assert!(explorer.replay(id).unwrap_err().to_string().contains(id));
    }
    explorer.ignore("secrets default/db-tls", "").replay("crash/1/1").unwrap().assert_clean();
}

#[test]
fn transient_objects_are_reported_on_request() {
    let (explorer, id) = (CASES[4].explorer(true), "stale/2/databases.example.com/1");
    explorer.replay(id).unwrap().assert_clean();
    let report = explorer.report_transient_objects().replay(id).unwrap();
    assert!(report.findings[0].difference.ends_with("created 1 time(s) instead of 0"), "{report}");
}
