//! SIGTERM and SIGINT after a manager has ended, and SIGPIPE.

use super::*;
use adapter::{Manager, ManagerOptions};
use signal_hook::consts::{SIGINT, SIGPIPE, SIGTERM};
use signal_hook::low_level::raise;
use std::io::Read;
use std::net::Shutdown;

fn handle(signal: i32) -> Arc<AtomicBool> {
    let received = Arc::default();
    signal_hook::flag::register(signal, Arc::clone(&received)).unwrap();
    received
}

fn run_a_manager_to_its_end() {
    on_runtime(|| {
        let served = serve();
        let manager = Manager::new(client(&served), ManagerOptions::new()).unwrap();
        manager.handle().stop();
        block_on(manager.run()).unwrap();
    });
}

fn plan() {
    on_runtime(|| {
        let served = serve();
        block_on(Manager::new(client(&served), ManagerOptions::new()).unwrap().plan()).unwrap();
    });
}

fn assert_host_drains_until_a_second_signal(use_manager: fn()) {
    let output = output_of(&[], || {
        let received = handle(SIGTERM);
        use_manager();
        raise(SIGTERM).unwrap();
        assert!(received.load(Ordering::SeqCst));
        thread::sleep(Duration::from_secs(1));
        eprint!("drained");
        raise(SIGTERM).unwrap();
        thread::sleep(LONG);
    });
    assert_eq!((output.status.code(), &*String::from_utf8_lossy(&output.stderr)), (Some(143), "drained"));
}

#[test]
fn first_signal_after_a_run_is_left_to_the_hosts_handler() {
    assert_host_drains_until_a_second_signal(run_a_manager_to_its_end);
}

#[test]
fn first_signal_after_a_plan_is_left_to_the_hosts_handler() {
    assert_host_drains_until_a_second_signal(plan);
}

#[test]
fn first_signal_that_the_host_does_not_handle_ends_the_process() {
    let output = output_of(&[], || {
        tracing_subscriber::fmt().with_writer(std::io::stderr).init();
        handle(SIGINT);
        run_a_manager_to_its_end();
        raise(SIGTERM).unwrap();
        thread::sleep(LONG);
    });
    assert_eq!(output.status.code(), Some(143));
    assert!(String::from_utf8_lossy(&output.stderr).contains("handle_signals(false)"), "{output:?}");
}

#[test]
fn connection_that_closes_during_a_large_write_raises_no_sigpipe() {
    in_own_process(&[], || {
        let was_raised = handle(SIGPIPE);
        let ca = support::tls::authority("cluster");
        let tls = ca.server(support::tls::ALPN, None);
        let server = Acceptor::threaded(move |mut socket| {
            rustls::ServerConnection::new(Arc::clone(&tls)).unwrap().complete_io(&mut socket)?;
            socket.read_exact(&mut [0; 1000])?;
            // The close then resets a connection that has already ended, which fails the client's next write with EPIPE.
            socket.shutdown(Shutdown::Write)
        });
        let config = Config::from_url(&format!("https://{}", server.address())).unwrap().with_ca(&*ca.pem);
        let write = writer(config, LONG);
        for _ in 0..5 {
            assert!(write(&"x".repeat(4 << 20)).is_err());
        }
        assert!(!was_raised.load(Ordering::SeqCst));
    });
}
