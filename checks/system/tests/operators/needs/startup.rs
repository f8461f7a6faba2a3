//! The checks of a starting replica, on the simulator. That has no access reviews, so the permissions cannot be checked there.

use super::*;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::AtomicBool;
use test_support::{Acceptor, LateWatches, splice};

/// Forwards connections to the server while `is_up`, and otherwise responds with 503.
fn behind_switch(server: &Config, is_up: Arc<AtomicBool>) -> Config {
    let address = server.server.authority().to_string();
    let acceptor = Acceptor::start(move |mut client| {
        if !is_up.load(Ordering::SeqCst) {
            _ = client.read(&mut [0; 4096]);
            _ = client.write_all(b"HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
        } else if let Ok(server) = TcpStream::connect(&address) {
            splice(&client, &server);
        }
    });
    Config::from_url(&format!("http://{}", acceptor.detach())).unwrap()
}

#[test]
fn check_that_cannot_be_made_is_reported_and_the_replica_goes_on() {
    let sites = Sites::new("startup");
    let cluster = recording::simulated_cluster();
    cluster.apply(&sites.edited_crd(|_| {})).unwrap();
    let report = check(&sites.operator(), &cluster.config());
    assert!(
        report.to_string().starts_with("warning: cannot check the permissions: POST /apis/authorization"),
        "{report}"
    );
    assert_eq!(report.exit_code(), 3);
    Checked::start(&sites.operator(), &cluster.config()).await_ready_leader();
}

#[test]
fn outage_at_the_start_does_not_skip_the_check() {
    let sites = Sites::new("startup");
    let cluster = recording::simulated_cluster();
    cluster.apply(&sites.crd_without("spec", "tier")).unwrap();
    let is_up = Arc::new(AtomicBool::new(false));
    let replica = Checked::start(&sites.operator(), &behind_switch(&cluster.config(), Arc::clone(&is_up)));
    eventually("the check to fail", || replica.get("/metrics").contains("method=\"POST\""));
    is_up.store(true, Ordering::SeqCst);
    replica.await_unmet_need();
    assert!(cluster.list("leases").unwrap().is_empty());
}

#[test]
fn outdated_crd_stops_a_manager_on_threads_and_makes_its_plan_incomplete() {
    let sites = Sites::new("startup");
    let cluster = recording::simulated_cluster();
    cluster.apply(&sites.crd_without("spec", "tier")).unwrap();
    let manager = |config: Config| {
        let options = ManagerOptions::new().handle_signals(false).check_needs(true).expect_crd(sites.crd());
        let client = informer_blocking::Client::connect(config).unwrap();
        informer_blocking::Manager::new(client, options).unwrap()
    };
    let plan = manager(cluster.config()).plan().unwrap();
    recording::record_plan(&plan);
    let cause = "outdated CRD: sites.startup.example.com (startup.example.com/v1) lacks the field spec.tier";
    assert!(!plan.is_complete() && plan.to_string().contains(cause), "{plan}");

    // The proxy counts the requests. It needs a token, and the simulator accepts any.
    let proxy = LateWatches::to(cluster.config().with_token("test"), "default");
    let manager = manager(proxy.config.clone());
    let handle = manager.handle();
    let run = std::thread::spawn(|| manager.run());
    // The manager has no informers, so only the check can hold it. Each check starts after the last has been published.
    let checks = || proxy.requests().iter().filter(|line| line.contains("/openapi/")).count();
    eventually("the check to be repeated twice", || checks() >= 3);
    assert!(!handle.is_leader() && !handle.is_ready());
    cluster.apply(&sites.edited_crd(|_| {})).unwrap();
    eventually("the manager to start", || handle.is_ready());
    handle.stop();
    run.join().unwrap().unwrap();
}

#[test]
fn controller_that_waits_on_a_403_makes_the_replica_not_ready_unless_that_is_waived() {
    let sites = Sites::new("startup");
    let cluster = recording::simulated_cluster();
    cluster.apply(&sites.edited_crd(|_| {})).unwrap();
    cluster.inject(Fault::fail(403).resource("deployments").always());
    let operator = sites.operator().without_leader_election().options(ManagerOptions::independent_controllers);
    let operator = operator
        .controller(|maps: Controller<ConfigMap>| maps.reconcile(|_, _| async { Ok(End::paused()) }).without_status());
    for lenient in [
        operator.clone().options(|it| it.check_needs(false)),
        operator.clone().waive(Need::of::<Deployment>(&["list"])),
    ] {
        Checked::start(&lenient, &cluster.config()).await_ready_leader();
    }
    let replica = Checked::start(&operator, &cluster.config());
    eventually("the other controller to run", || replica.0.is_leader());
    replica.await_unmet_need();
    cluster.clear_faults();
    replica.await_ready_leader();
}
