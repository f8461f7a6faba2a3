//! Pages of a cache, and their tokens.

use super::*;

#[test]
fn pages_are_one_snapshot_and_a_token_outlives_it() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["e", "c", "a", "d", "b"]);
    let lister = informer.lister();
    let names = |page: &Page<DynamicObject>| -> String { page.objects.iter().map(|o| o.key().name()).collect() };

    let pages = lister.pages(2);
    assert_eq!(pages.iter().map(|page| names(&page)).collect::<Vec<_>>(), ["ab", "cd", "e"]);
    let first = pages.first();
    assert_eq!((first.remaining, first.version.to_string().as_str(), first.moved), (3, "5", false));
    let token = first.next.unwrap().to_string();

    driver.watch("DELETED", "c", 6, "");
    driver.watch("ADDED", "bb", 7, "");
    driver.watch("ADDED", "aa", 8, "x");
    let held = lister.page_after(&token, 2).unwrap();
    assert_eq!((names(&held).as_str(), held.moved), ("cd", false), "the snapshot is still held");
    assert_eq!(lister.pages(0).iter().map(|page| names(&page)).collect::<Vec<_>>(), ["aaabbbde"]);

    drop(pages);
    let gone = lister.page_after(&token, 2).unwrap();
    assert_eq!((names(&gone).as_str(), gone.moved, gone.remaining), ("bbd", true, 1), "what follows b now");
    let last = lister.page_after(&gone.next.unwrap().to_string(), 2).unwrap();
    assert_eq!((names(&last).as_str(), last.next), ("e", None));

    // Pages of a namespace and of a selector.
    let selector: LabelSelector = "l=x".parse().unwrap();
    assert_eq!(names(&lister.namespace("web").pages(0).first()), "aaabbbde");
    assert_eq!(names(&lister.pages_matching(&selector, 9).first()), "aa");
    assert!(lister.namespace("db").pages(3).is_empty());
    let refused = [
        lister.namespace("web").page_after(&token, 2).unwrap_err(),
        lister.page_after_matching(&selector, &token, 2).unwrap_err(),
    ];
    assert_eq!(refused, [TokenError::OtherList, TokenError::OtherList]);
    let error = Error::from(lister.page_after("not a token", 2).unwrap_err()).to_string();
    assert!(error.starts_with("invalid page token \"not a token\": "), "{error}");
}

#[test]
fn pages_are_shared_while_the_cache_is_unchanged() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    let lister = informer.lister();
    let same = |one: &Pages<_>, other: &Pages<_>| std::ptr::eq(one.objects(), other.objects());
    let first = lister.pages(1);
    assert!(same(&first, &lister.pages(7)), "sorted once");
    assert!(!same(&first, &lister.namespace("web").pages(1)));
    assert!(!same(&first, &lister.pages_matching(&"l".parse().unwrap(), 1)));
    driver.watch("MODIFIED", "a", 6, "x");
    assert!(!same(&first, &lister.pages(1)), "another snapshot");
    assert_eq!(first.objects()[0].version().to_string(), "5");
}

#[test]
fn pages_are_consistent_during_concurrent_changes() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    let names: Vec<String> = (0..60).map(|n| format!("p{n:02}")).collect();
    driver.list(&names.iter().map(String::as_str).collect::<Vec<_>>());
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                let lister = informer.lister();
                for _ in 0..300 {
                    let pages = lister.pages(7);
                    let walked: Vec<_> = pages.iter().flat_map(|page| page.objects).collect();
                    assert!(walked.is_sorted_by(|a, b| a.key() < b.key()), "each object once");
                    assert!(walked.len() == pages.len() && walked.len() >= 50);
                }
            });
        }
        // At most ten are deleted at any time.
        for version in 6..1_200_u32 {
            let kind = if version / 10 % 2 == 0 { "DELETED" } else { "ADDED" };
            driver.watch(kind, &names[(version % 10) as usize], version, "");
        }
    });
}
