//! The standalone indexer.

use informer_blocking::caching::Indexer;
use std::panic::{AssertUnwindSafe, catch_unwind};

type Row = (&'static str, u32);

fn rows() -> Indexer<Row> {
    Indexer::new(|row: &Row| row.0.to_string())
}

#[test]
fn any_string_is_a_distinct_key() {
    let mut keys = ["", "/", "//", "a", "/a", "a/", "a/b", "a/b/c", "/etc/hosts", "é\n"];
    let rows = rows();
    for row in keys.into_iter().zip(0..) {
        assert!(rows.insert(row).is_none(), "{row:?}");
    }
    for row in keys.into_iter().zip(0..) {
        assert_eq!(rows.get(row.0).as_deref(), Some(&row));
    }
    let mut listed = rows.keys();
    listed.sort();
    keys.sort_unstable();
    assert_eq!(listed, keys);
    assert!(keys.iter().all(|key| rows.remove(key).is_some()) && rows.is_empty());
}

#[test]
fn indexes_follow_insert_remove_and_replace() {
    let rows = rows();
    rows.insert(("a", 1));
    let by_size = rows.add_index("size", |row| row.1).unwrap();
    assert!(rows.add_index("size", |row| row.1).is_err());
    rows.insert(("b", 1));
    assert_eq!(by_size.count(&1), 2);
    assert_eq!(rows.insert(("a", 2)).as_deref(), Some(&("a", 1)));
    rows.remove("b");
    assert_eq!(by_size.values(), [2]);
    rows.replace([("c", 3), ("c", 4)]);
    assert_eq!((rows.keys(), by_size.values()), (vec!["c".to_string()], vec![4]));
}

#[test]
fn panicking_index_function_leaves_the_indexer_unchanged() {
    let rows = rows();
    let inverse = rows.add_index("inverse", |row| 10 / row.1).unwrap();
    rows.insert(("a", 1));
    for key in ["a", "b"] {
        assert!(catch_unwind(AssertUnwindSafe(|| rows.insert((key, 0)))).is_err());
    }
    assert!(catch_unwind(AssertUnwindSafe(|| rows.replace([("b", 2), ("c", 0)]))).is_err());
    assert_eq!((rows.len(), rows.get("a").unwrap().1, inverse.values()), (1, 1, vec![10]));
}

#[test]
fn readers_never_see_part_of_a_replace() {
    let rows = rows();
    std::thread::scope(|scope| {
        for writer in 0..4 {
            let rows = rows.clone();
            scope.spawn(move || {
                for _ in 0..200 {
                    rows.replace([("a", writer), ("b", writer)]);
                    let seen: Vec<_> = rows.list().iter().map(|row| row.1).collect();
                    assert!(matches!(seen[..], [a, b] if a == b), "{seen:?}");
                }
            });
        }
    });
}
