//! A driver's error brings no password into `Ready`, an Event or the log, however the reconciler has got it.

use super::*;

/// A type of the user's own, which cannot be serialized.
#[derive(Deserialize)]
struct Login {
    metadata: Metadata,
    data: BTreeMap<String, k8s_openapi::ByteString>,
}

impl_object!(Login, Resource::namespaced("", "v1", "secrets", "Secret"));

const ROUTES: [&str; 7] = ["fetch", "read", "read-own-type", "read-matching", "get", "list", "url"];

fn operator(site: &Site) -> Operator {
    site.operator().controller(|dbs: Controller<Db>| {
        let secrets = dbs.related(InformerSpec::<Secret>::new());
        let logins = dbs.related(InformerSpec::<Login>::new());
        declare(dbs).reads(&secrets).reads(&logins).reconcile(move |db, cx| {
            let secrets = secrets.lister();
            let logins = logins.lister();
            async move {
                let key = Key::new(db.key().namespace(), "login");
                let api = cx.client().api::<Secret>();
                let fail = |message: String| {
                    cx.events().warning(&db, "Refused", "Connect", &message);
                    Err(message.into())
                };
                let data = match db.key().name() {
                    "fetch" => cx.fetch::<Secret>(&key).await?.unwrap().data,
                    "read" => cx.read(&secrets, &key)?.unwrap().data.clone(),
                    "read-own-type" => Some(cx.read(&logins, &key)?.unwrap().data.clone()),
                    "read-matching" => cx.read_matching(&secrets, &LabelSelector::default())?[0].data.clone(),
                    "get" => api.get(&key).await?.data,
                    "list" => api.list(key.namespace(), &ListOptions::default()).await?.items.remove(0).data,
                    _ => return fail("cannot reach postgres://app:open-barley@primary/shop".into()),
                };
                let settings = String::from_utf8(data.unwrap()["settings"].0.clone())?;
                let password = settings.rsplit_once('=').unwrap().1;
                fail(format!("primary refuses {password} and {}", password.replace('@', "%40")))
            }
        })
    })
}

fn assert_no_route_leaks(site: &Site) {
    log::capture_warnings();
    site.create_secret("login");
    let settings = json!({"stringData": {"settings": "host=primary password=open@barley"}});
    site.cluster.patch("secrets", &site.key("login"), &settings).unwrap();
    let _running = site.run(&operator(site));
    for route in ROUTES {
        site.create(route, json!({}));
    }
    for route in ROUTES {
        let expected = match route {
            "url" => "cannot reach postgres://app:<redacted>@primary/shop",
            _ => "primary refuses <redacted> and <redacted>",
        };
        site.await_ready(route, expected);
        until("the Event", || site.events(route).concat().contains(expected));
        assert!(!site.get("dbs", route).to_string().contains("barley"));
    }
    assert!(log::count("primary refuses") > 0 && log::count("barley") == 0);
}

#[test]
fn password_in_a_drivers_error_is_removed() {
    assert_no_route_leaks(&Site::simulated());
}

#[test]
fn names_of_the_parent_and_its_children_stay_although_an_applied_secret_has_them() {
    let site = Site::simulated();
    let _running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
        dbs.manages_kind::<Secret>().manages_kind::<Service>().reconcile(|db, cx| async move {
            let data = json!({"database": "orders", "host": "primary", "password": "orders-barley"});
            let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}, "stringData": data});
            cx.apply_child(&db, secret).await?;
            cx.apply_child(&db, service("primary")).await?;
            Err("primary refuses orders-barley for orders".into())
        })
    }));
    site.create("orders", json!({}));
    site.await_ready("orders", "primary refuses <redacted> for orders");
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn password_in_a_drivers_error_is_removed() {
        assert_no_route_leaks(&Site::live("driver-errors"));
    }
}
