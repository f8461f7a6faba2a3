//! Starting a factory when the system cannot create a thread. Only Linux enforces `ulimit -v`.
#![cfg(target_os = "linux")]

use crate::support::*;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

const NAME: &str = "start::failed_thread_spawn_is_reported_and_the_next_start_recovers";

/// Runs in a child process with a limited address space, so that allocating a thread's stack can fail.
#[test]
fn failed_thread_spawn_is_reported_and_the_next_start_recovers() {
    if std::env::var_os("LIMITED_ADDRESS_SPACE").is_some() {
        return without_a_thread();
    }
    let mut child = Command::new("sh");
    child.args(["-c", "ulimit -v 4000000 && exec \"$0\" --exact \"$1\" --nocapture"]);
    // std deadlocks if it runs out of memory while it prints the backtrace of a panic.
    child.env("RUST_BACKTRACE", "0");
    let output =
        child.arg(std::env::current_exe().unwrap()).arg(NAME).env("LIMITED_ADDRESS_SPACE", "").output().unwrap();
    let output = [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned()).concat();
    assert!(output.contains("test result: ok. 1 passed"), "{output}");
}

fn without_a_thread() {
    let served = serve();
    put(&served, "ns/m", "1");
    // The server's threads must have started before the address space is gone. The open connection keeps them from ending, which
    // would leave a stack to reuse.
    let connected = client(&served);
    connected.api::<ConfigMap>().get(&informer_blocking::Key::new("ns", "m")).unwrap();
    let factories = [factory(&served), factory(&served)];
    let calls = AtomicUsize::new(0);
    let calls: &'static AtomicUsize = Box::leak(Box::new(calls));
    let handlers = factories
        .each_ref()
        .map(|factory| factory.informer::<ConfigMap>().handle(|_| _ = calls.fetch_add(1, Ordering::AcqRel)));

    let taken = exhaust_address_space();
    let starts = factories.each_ref().map(|factory| catch_unwind(AssertUnwindSafe(|| factory.start())));
    let waits = factories.each_ref().map(|factory| factory.synced(LONG));
    drop(taken);
    for (start, waits) in starts.into_iter().zip(waits) {
        let panic = start.unwrap_err().downcast::<String>().unwrap();
        assert!(panic.starts_with("cannot spawn thread \"informer-driver\": "), "{panic}");
        let waits = waits.unwrap_err().to_string();
        assert!(waits.contains("not started; call start()"), "{waits}");
    }

    let [stopped, started] = factories;
    stopped.stop(STOP).unwrap();
    assert!(handlers[0].is_finished());
    started.start();
    started.synced(LONG).unwrap();
    eventually("the handler is called", || calls.load(Ordering::Acquire) == 1);
    started.stop(STOP).unwrap();
}

/// Reserves the free address space, except for pieces that are too small for a stack.
fn exhaust_address_space() -> Vec<Vec<u8>> {
    // Freed on return, so that small allocations still succeed.
    let _spare = std::hint::black_box(Vec::<u8>::with_capacity(512 * 1024));
    let mut taken = Vec::with_capacity(100_000);
    let mut size = 1 << 30;
    while size >= 512 * 1024 {
        let mut piece = Vec::new();
        match piece.try_reserve_exact(size) {
            Ok(()) => taken.push(piece),
            Err(_) => size /= 2,
        }
    }
    taken
}

#[test]
fn hundred_handlers_fit_in_a_gibibyte_of_address_space() {
    crate::shared::host::in_own_process(&["sh", "-c", r#"ulimit -d 1048576 && exec "$0" "$@""#], || {
        let served = serve();
        let factory = factory(&served);
        let handlers: Vec<_> = (0..100).map(|_| factory.informer::<ConfigMap>().handle(|_| {})).collect();
        factory.start();
        assert!(handlers.iter().all(|handler| handler.wait_synced(LONG).unwrap()));
    });
}
