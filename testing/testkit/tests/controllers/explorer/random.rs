//! Generated passwords and ids.

use super::*;
use std::sync::{Arc, Mutex};

fn secret(password: &str) -> Value {
    json!({"stringData": {"password": password}})
}

fn password(secret: Value) -> String {
    let secret: k8s_openapi::api::core::v1::Secret = serde_json::from_value(secret).unwrap();
    String::from_utf8(secret.data.unwrap().remove("password").unwrap().0).unwrap()
}

#[test]
fn a_password_that_a_stale_cache_overwrites_is_found_and_never_shown() {
    let generated = Arc::new(Mutex::new(Vec::new()));
    let explorer = |fixed: bool| {
        let generated = Arc::clone(&generated);
        explorer(SECRETS, move |site| {
            if site.cached("a").is_some() {
                return Ok(());
            }
            let password = token();
            match fixed {
                true => _ = site.ensure(SECRETS, "a", secret(&password))?,
                false => site.put(SECRETS, "a", secret(&password))?,
            }
            let stored = site.live(SECRETS, "a")?.unwrap_or_default();
            generated.lock().unwrap().extend([password, stored["data"]["password"].as_str().unwrap_or("?").into()]);
            Ok(())
        })
    };
    let report = explorer(false).run().unwrap();
    let finding = found(&report, "stale/1/secrets/1", "secrets default/a", "data.password was overwritten");
    assert!(finding.writes.contains(&"controller: update secrets default/a: data.password".into()), "{finding}");
    let text = format!("{report} {report:?}");
    assert!(generated.lock().unwrap().iter().all(|password| !text.contains(password)), "{text}");
    assert_masked(
        &clean_report(explorer(true).step("change", image("v2"))),
        "secrets default/a: data.password is random",
    );
}

#[test]
#[ignore = "heavy"]
fn heavy_copies_of_a_password_must_agree() {
    type Copy = fn(&str) -> Value;
    let copies: [(Resource, Copy, &str, &str); 2] = [
        (SECRETS, secret, "secrets default/a", "differs from data.password of secrets default/b"),
        (
            MAPS,
            |password| json!({"data": {"url": format!("db://user:{password}@host")}}),
            "configmaps default/b",
            "data.url does not contain data.password of secrets default/a",
        ),
    ];
    for (resource, copy, object, difference) in copies {
        let explorer = |fixed: bool| {
            let resource = resource.clone();
            explorer(PODS, move |site| {
                let generated = token();
                let stored = password(site.ensure(SECRETS, "a", secret(&generated))?);
                site.ensure(resource.clone(), "b", copy(if fixed { &stored } else { &generated })).map(drop)
            })
        };
        found(&explorer(false).replay("lost-response/1/1").unwrap(), "lost-response", object, difference);
        passes(explorer(true));
    }
}

#[test]
#[ignore = "heavy"]
fn heavy_forgotten_rotation_is_found() {
    let explorer = |fixed: bool| {
        let reconcile = move |site: &Site| {
            let Some(wanted) = site.live(SITES, "a")?.map(|it| it["spec"]["image"].clone()) else { return Ok(()) };
            let marker = json!({"metadata": {"annotations": {"for": wanted}}});
            let both = json!({"metadata": marker["metadata"], "stringData": {"password": token()}});
            if site.ensure(SECRETS, "a", both.clone())?["metadata"]["annotations"]["for"] != wanted {
                if !fixed {
                    site.put(SECRETS, "a", marker)?;
                }
                site.put(SECRETS, "a", both)?;
            }
            Ok(())
        };
        explorer(PODS, reconcile).step("rotate", image("v2"))
    };
    found(&explorer(false).replay("crash/2/1").unwrap(), "crash", "secrets default/a", "keeps its random value");
    passes(explorer(true).step("rotate back", image("v1")));
}

#[test]
fn an_id_that_is_assigned_twice_is_found() {
    let uuid = || {
        let hex = token();
        [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
    };
    let explorer = |fixed: bool| {
        explorer(PODS, move |site| {
            let current = if fixed { site.live(SITES, "a")?.unwrap_or_default() } else { site.json.clone() };
            if current["status"]["id"].is_null() { site.set_status(json!({"id": uuid()})) } else { Ok(()) }
        })
    };
    let report = explorer(false).replay("stale/1/sites.example.com/1").unwrap();
    found(&report, "stale", "sites.example.com default/a", "status.id was overwritten");
    passes(explorer(true));
}
