//! When a sharded replica whose check has failed joins its group.

use super::*;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Mutex;
use test_support::Acceptor;

const SHARDS: usize = 2;
const RETRY_PERIOD: Duration = Duration::from_millis(50);

/// The verb on Deployments that a replica's role lacks, if any.
type MissingVerb = Arc<Mutex<Option<&'static str>>>;

/// Forwards the requests of one connection to the simulator, apart from the access reviews, which that does not have.
fn serve_reviews(mut client: TcpStream, server: &str, missing: &MissingVerb) -> io::Result<()> {
    let mut server = TcpStream::connect(server)?;
    let mut responses = server.try_clone()?;
    let mut receiver = client.try_clone()?;
    std::thread::spawn(move || {
        _ = io::copy(&mut responses, &mut receiver);
        _ = receiver.shutdown(Shutdown::Both);
    });
    let mut requests = BufReader::new(client.try_clone()?);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if requests.read_line(&mut head)? == 0 {
                return server.shutdown(Shutdown::Both);
            }
        }
        let length = head.lines().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        requests.read_exact(&mut body)?;
        if head.contains("/selfsubjectaccessreviews") {
            let access = &serde_json::from_slice::<Value>(&body)?["spec"]["resourceAttributes"];
            let is_denied = access["resource"] == "deployments" && access["verb"].as_str() == *missing.lock().unwrap();
            let review = json!({"status": {"allowed": !is_denied}}).to_string();
            let response = format!("HTTP/1.1 201 Created\r\ncontent-length: {}\r\n\r\n{review}", review.len());
            client.write_all(response.as_bytes())?;
        } else {
            server.write_all(&[head.as_bytes(), &body].concat())?;
        }
    }
}

struct Group {
    sites: Sites,
    cluster: Cluster,
    sync_timeout: Duration,
    has_independent_controllers: bool,
}

impl Group {
    fn new() -> Self {
        let sites = Sites::new("shards");
        let cluster = Cluster::simulated().unwrap();
        cluster.apply(&sites.edited_crd(|_| {})).unwrap();
        Group { sites, cluster, sync_timeout: test_support::TIMEOUT, has_independent_controllers: false }
    }

    /// Starts a replica, and waits for the result of its check. No Lease expires during a test.
    fn start(&self, identity: &str, missing_verb: Option<&'static str>) -> (Checked, MissingVerb) {
        let missing = Arc::new(Mutex::new(missing_verb));
        let role = Arc::clone(&missing);
        let server = self.cluster.config().server.authority().to_string();
        let front = Acceptor::threaded(move |client| serve_reviews(client, &server, &role)).detach();

        let hour = Duration::from_secs(3_600);
        let sharding = Sharding::new("sites", SHARDS as u16).identity(identity).timing(hour, hour / 2, RETRY_PERIOD);
        let declare = |sites: Controller<_>| sites.manages_kind::<Deployment>().reconcile(deploy);
        let timeout = self.sync_timeout;
        let mut operator = self.sites.base().without_leader_election().options(move |it| it.sync_timeout(timeout));
        if self.has_independent_controllers {
            operator = operator.options(|it| it.independent_controllers());
        }
        let operator = operator.sharded(sharding, self.sites.spec(), declare);
        let replica = Checked::start(&operator, &Config::from_url(&format!("http://{front}")).unwrap());
        match missing_verb {
            Some(_) => replica.await_unmet_need(),
            None => eventually("the replica to be ready", || replica.0.is_ready()),
        }
        (replica, missing)
    }

    /// How many Leases `identity` holds whose name contains `role`.
    fn held(&self, identity: &str, role: &str) -> usize {
        let leases = self.cluster.list("leases").unwrap();
        let held = leases.iter().filter(|lease| lease["spec"]["holderIdentity"] == identity);
        held.filter(|lease| lease["metadata"]["name"].as_str().unwrap().contains(role)).count()
    }

    #[track_caller]
    fn await_shards(&self, identity: &str, count: usize) {
        eventually(&format!("{identity} to hold {count} shards"), || self.held(identity, "shard") == count);
    }

    /// Waits for enough renewals that every replica has had several chances to act.
    fn await_renewals(&self) {
        let version = || self.cluster.server(|server| server.version());
        let start = version();
        eventually("Leases to be renewed", || version() > start + 30);
    }
}

#[test]
fn replica_whose_check_fails_takes_no_shard_until_it_passes() {
    let group = Group::new();
    let _old = group.start("old", None);
    let (new, missing) = group.start("new", Some("patch"));
    group.await_renewals();
    assert_eq!((group.held("old", "shard"), group.held("new", "")), (SHARDS, 0));

    *missing.lock().unwrap() = None;
    group.await_shards("new", SHARDS / 2);
    eventually("the replica to be ready", || new.0.is_ready());
}

#[test]
fn fleet_whose_checks_all_fail_still_runs_every_shard() {
    let group = Group::new();
    let first = group.start("first", Some("delete"));
    group.await_shards("first", SHARDS);
    let _second = group.start("second", Some("delete"));
    drop(first);
    group.await_shards("second", SHARDS);
    group.cluster.apply(&group.sites.object("default", "shop")).unwrap();
    eventually("a shard to work", || group.cluster.get("deployments", "default/shop").unwrap().is_some());
}

#[test]
fn replicas_with_independent_controllers_share_the_shards_despite_their_checks() {
    let group = Group { has_independent_controllers: true, ..Group::new() };
    let _first = group.start("first", Some("delete"));
    group.await_shards("first", SHARDS);
    let _second = group.start("second", Some("delete"));
    group.await_shards("second", SHARDS / 2);
}

#[test]
fn member_whose_check_fails_later_keeps_its_shards() {
    let group = Group::new();
    let replicas = ["first", "second"].map(|identity| group.start(identity, None));
    group.await_shards("second", SHARDS / 2);
    for (_, missing) in &replicas {
        *missing.lock().unwrap() = Some("patch");
    }
    group.cluster.inject(Fault::fail(403).method("PATCH").resource("deployments").always());
    group.cluster.apply(&group.sites.object("default", "shop")).unwrap();
    eventually("a check to fail", || replicas.iter().any(|(replica, _)| !replica.0.is_ready()));
    group.await_renewals();
    assert_eq!([group.held("first", "shard"), group.held("second", "shard")], [SHARDS / 2; 2]);
}

#[test]
fn replica_whose_check_explains_an_unsynced_source_outlasts_the_sync_timeout() {
    let group = Group { sync_timeout: Duration::from_secs(2), ..Group::new() };
    group.cluster.inject(Fault::fail(403).resource("deployments").always());
    let (replica, _) = group.start("only", Some("list"));
    eventually("the replica to give its shards back", || group.held("", "shard") > 0 && group.held("only", "") == 0);
    std::thread::sleep(group.sync_timeout);
    assert!(replica.0.is_healthy());
}
