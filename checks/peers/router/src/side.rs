//! Runs the router on the cluster of `$KUBECONFIG`, and responds to the commands that [`informer_peers::join`] describes.

use crate::{Queues, Snapshot, operator};
use informer_peers::join::Reply;
use informer_peers::meter::Meter;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::UNIX_EPOCH;

/// Stands for the proxy, which keeps the latest snapshot.
#[derive(Default)]
struct Proxy {
    snapshot: Option<Snapshot>,
    /// The number of the Service whose change comes next.
    next_change: usize,
    seen_at: Vec<f64>,
}

pub(crate) async fn run() -> Result<ExitCode, Box<dyn std::error::Error>> {
    let meter = Meter::start();
    let proxy = Arc::new(Mutex::new(Proxy::default()));
    let served = Arc::clone(&proxy);
    std::thread::spawn(move || serve(&served, meter));
    let publish = move |snapshot| proxy.lock().expect("no holder panics").receive(snapshot);
    Ok(operator(Queues::default(), publish).main().await)
}

fn serve(proxy: &Mutex<Proxy>, meter: Meter) -> ! {
    for line in std::io::stdin().lines() {
        let mut proxy = proxy.lock().expect("no holder panics");
        match &*line.expect("a command") {
            "report" => {
                let reply = Reply { cpu_s: meter.cpu().as_secs_f64(), seen_at: std::mem::take(&mut proxy.seen_at) };
                println!("{}", serde_json::json!(reply));
            }
            "digest" => println!("{}", digest(proxy.snapshot.as_ref().expect("a snapshot"))),
            other => panic!("unknown command {other:?}"),
        }
    }
    std::process::exit(0)
}

impl Proxy {
    fn receive(&mut self, snapshot: Snapshot) {
        let now = UNIX_EPOCH.elapsed().expect("a time after 1970").as_secs_f64();
        if self.snapshot.is_none() {
            println!("{} hosts", snapshot.size());
        }
        while has_changed(&snapshot, self.next_change) {
            self.seen_at.push(now);
            self.next_change += 1;
        }
        self.snapshot = Some(snapshot);
    }
}

fn has_changed(snapshot: &Snapshot, service: usize) -> bool {
    let Some(host) = snapshot.get(&*format!("app-{service}.example.com")) else { return false };
    host.paths.values().flatten().any(|(address, _)| address.starts_with("172."))
}

fn digest(snapshot: &Snapshot) -> String {
    let mut certificates = 0;
    let mut endpoints = 0;
    let mut sum = 0_u64;
    let mut add = |parts: &[&[u8]]| sum = sum.wrapping_add(fnv1a(&parts.join(&b' ')));
    for (name, host) in snapshot {
        add(&[name.as_bytes()]);
        if let Some(certificate) = &host.certificate {
            certificates += 1;
            add(&[name.as_bytes(), &certificate.chain, &certificate.private_key]);
        }
        for (path, addresses) in &host.paths {
            add(&[name.as_bytes(), path.as_bytes()]);
            for (address, port) in addresses {
                endpoints += 1;
                add(&[name.as_bytes(), path.as_bytes(), address.as_bytes(), port.to_string().as_bytes()]);
            }
        }
    }
    format!("{} hosts, {certificates} certificates, {endpoints} endpoints, hash {sum:016x}", snapshot.size())
}

fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3))
}
