//! The checks of a starting replica, on the simulator. That has no access reviews, so the permissions cannot be checked there.

use super::*;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::AtomicBool;

/// Forwards connections to the server while `is_up`, and otherwise responds with 503.
fn behind_switch(server: &Config, is_up: Arc<AtomicBool>) -> Config {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let config = Config::from_url(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
    let address = server.server.authority().to_string();
    let pipe = |mut from: TcpStream, mut to: TcpStream| {
        std::thread::spawn(move || {
            _ = std::io::copy(&mut from, &mut to);
            _ = to.shutdown(Shutdown::Both);
        })
    };
    std::thread::spawn(move || {
        for mut client in listener.incoming().map_while(Result::ok) {
            if !is_up.load(Ordering::SeqCst) {
                _ = client.read(&mut [0; 4096]);
                _ = client
                    .write_all(b"HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
            } else if let Ok(server) = TcpStream::connect(&address) {
                pipe(client.try_clone().unwrap(), server.try_clone().unwrap());
                pipe(server, client);
            }
        }
    });
    config
}

#[test]
fn check_that_cannot_be_made_is_reported_and_the_replica_goes_on() {
    let sites = Sites::new("startup");
    let cluster = Cluster::simulated().unwrap();
    cluster.apply(&sites.edited_crd(|_| {})).unwrap();
    let report = check(&sites.operator(), &cluster.config());
    assert!(
        report.to_string().starts_with("warning: cannot check the permissions: POST /apis/authorization"),
        "{report}"
    );
    assert_eq!(report.exit_code(), 3);
    Replica::start(&sites.operator(), &cluster.config()).await_ready_leader();
}

#[test]
fn outage_at_the_start_does_not_skip_the_check() {
    let sites = Sites::new("startup");
    let cluster = Cluster::simulated().unwrap();
    cluster.apply(&sites.crd_without("spec", "tier")).unwrap();
    let is_up = Arc::new(AtomicBool::new(false));
    let replica = Replica::start(&sites.operator(), &behind_switch(&cluster.config(), Arc::clone(&is_up)));
    until("the check to fail", || replica.get("/metrics").contains("method=\"POST\""));
    is_up.store(true, Ordering::SeqCst);
    replica.await_unmet_need();
    assert!(cluster.list("leases").unwrap().is_empty());
}

#[test]
fn outdated_crd_stops_a_manager_on_threads_and_makes_its_plan_incomplete() {
    let sites = Sites::new("startup");
    let cluster = Cluster::simulated().unwrap();
    cluster.apply(&sites.crd_without("spec", "tier")).unwrap();
    let manager = || {
        let options = ManagerOptions::new().handle_signals(false).check_needs(true).expect_crd(sites.crd());
        let client = informer_blocking::Client::connect(cluster.config()).unwrap();
        informer_blocking::Manager::new(client, options).unwrap()
    };
    let plan = manager().plan().unwrap();
    let cause = "outdated CRD: sites.startup.example.com (startup.example.com/v1) lacks the field spec.tier";
    assert!(!plan.is_complete() && plan.to_string().contains(cause), "{plan}");

    let manager = manager();
    let handle = manager.handle();
    let run = std::thread::spawn(|| manager.run());
    std::thread::sleep(Duration::from_millis(300));
    assert!(!handle.is_leader() && !handle.is_ready());
    cluster.apply(&sites.edited_crd(|_| {})).unwrap();
    until("the manager to start", || handle.is_ready());
    handle.stop();
    run.join().unwrap().unwrap();
}

#[test]
fn controller_that_waits_on_a_403_makes_the_replica_not_ready_unless_that_is_waived() {
    let sites = Sites::new("startup");
    let cluster = Cluster::simulated().unwrap();
    cluster.apply(&sites.edited_crd(|_| {})).unwrap();
    cluster.inject(Fault::fail(403).resource("deployments").always());
    let operator = sites.operator().without_leader_election().options(ManagerOptions::independent_controllers);
    let operator = operator
        .controller(|maps: Controller<ConfigMap>| maps.reconcile(|_, _| async { Ok(End::paused()) }).without_status());
    for lenient in [
        operator.clone().options(|it| it.check_needs(false)),
        operator.clone().waive(Need::of::<Deployment>(&["list"])),
    ] {
        Replica::start(&lenient, &cluster.config()).await_ready_leader();
    }
    let replica = Replica::start(&operator, &cluster.config());
    until("the other controller to run", || replica.0.is_leader());
    replica.await_unmet_need();
    cluster.clear_faults();
    replica.await_ready_leader();
}
