//! [`Relay`]: a TCP relay that imitates a network link with a delay and a rate.
//!
//! Both of its connections are on loopback, so TCP's handshake, slow start and window do not see the delay. HTTP/2's
//! window does. Figures from it therefore say nothing about HTTP/1.1.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

/// How long data may wait for the link before the relay stops reading. This bounds its memory.
const MAX_QUEUEING: Duration = Duration::from_millis(50);

/// The properties of a link, which are the same in both directions.
#[derive(Clone, Copy)]
pub(crate) struct Link {
    pub(crate) round_trip: Duration,
    pub(crate) megabits_per_second: f64,
}

/// A relay to one server. It runs until the process ends.
pub(crate) struct Relay {
    pub(crate) address: SocketAddr,
    downstream: Arc<Mutex<Direction>>,
}

impl Relay {
    pub(crate) fn start(server: SocketAddr, link: Link) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let upstream = Arc::new(Mutex::new(Direction::new(link)));
        let downstream = Arc::new(Mutex::new(Direction::new(link)));
        let relay = Relay { address: listener.local_addr()?, downstream: Arc::clone(&downstream) };
        // After an error the listener closes, and the side that is measured fails.
        thread::spawn(move || -> io::Result<()> {
            loop {
                let (client, _) = listener.accept()?;
                let server = TcpStream::connect(server)?;
                forward(client.try_clone()?, server.try_clone()?, Arc::clone(&upstream))?;
                forward(server, client, Arc::clone(&downstream))?;
            }
        });
        Ok(relay)
    }

    /// The bytes that the server has sent so far.
    pub(crate) fn received(&self) -> usize {
        self.downstream.lock().expect("no thread panics").bytes
    }
}

/// One direction of the link. All connections share its rate.
struct Direction {
    link: Link,
    busy_until: Instant,
    bytes: usize,
}

impl Direction {
    fn new(link: Link) -> Self {
        Direction { link, busy_until: Instant::now(), bytes: 0 }
    }

    /// Queues a chunk, and returns when its last byte has been sent.
    fn enqueue(&mut self, now: Instant, bytes: usize) -> Instant {
        let sending = Duration::from_secs_f64(bytes as f64 * 8.0 / 1e6 / self.link.megabits_per_second);
        self.bytes += bytes;
        self.busy_until = self.busy_until.max(now) + sending;
        self.busy_until
    }
}

/// Copies one direction of a connection, on two threads.
fn forward(mut from: TcpStream, mut to: TcpStream, direction: Arc<Mutex<Direction>>) -> io::Result<()> {
    to.set_nodelay(true)?;
    let delay = direction.lock().expect("no thread panics").link.round_trip / 2;
    let (sender, in_flight) = channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 64 * 1024];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            let sent_at = direction.lock().expect("no thread panics").enqueue(Instant::now(), length);
            if sender.send((sent_at + delay, buffer[..length].to_vec())).is_err() {
                return;
            }
            thread::sleep(sent_at.saturating_duration_since(Instant::now() + MAX_QUEUEING));
        }
    });
    thread::spawn(move || {
        for (arrives_at, chunk) in in_flight {
            thread::sleep(arrives_at.saturating_duration_since(Instant::now()));
            to.write_all(&chunk)?;
        }
        to.shutdown(Shutdown::Both)
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_queue_behind_each_other_and_idle_time_is_not_saved_up() {
        let mut direction = Direction::new(Link { round_trip: Duration::ZERO, megabits_per_second: 8.0 });
        let start = Instant::now();
        let sent = [0, 0, 10].map(|at| direction.enqueue(start + Duration::from_secs(at), 1_000_000) - start);
        assert_eq!(sent, [1, 2, 11].map(Duration::from_secs));
    }
}
