//! The waits, listeners and replicas of tests that run on tokio.

use crate::Exit;
use crate::wait::{Check, check_once};
use informer_runtime::operators::manager::ManagerHandle;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Instant;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// [`eventually`](crate::eventually) for a task.
pub async fn eventually<C: Check>(what: &str, mut check: impl FnMut() -> C) -> C::Found {
    let since = Instant::now();
    loop {
        let pause = match check_once(what, since, &mut check) {
            Ok(found) => return found,
            Err(pause) => pause,
        };
        tokio::time::sleep(pause).await;
    }
}

/// Listens on a free port.
pub async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// A [`Replica`](crate::Replica) whose manager runs in a task.
pub struct Replica {
    /// The manager's handle.
    pub handle: ManagerHandle,
    run: JoinHandle<Exit>,
}

impl Replica {
    /// Call it as `Replica::spawn(manager.handle(), manager.run())`.
    pub fn spawn(handle: ManagerHandle, run: impl Future<Output = Exit> + Send + 'static) -> Self {
        Replica { handle, run: tokio::spawn(run) }
    }

    /// True if `run` has returned.
    pub fn is_finished(&self) -> bool {
        self.run.is_finished()
    }

    /// Stops the manager and waits for it. Panics if it fails.
    pub async fn stop(self) {
        self.handle.stop();
        self.run.await.unwrap().unwrap();
    }
}
