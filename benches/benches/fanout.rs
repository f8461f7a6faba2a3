//! Fan-out of a batch to many handlers' rings: the cost per delivery, and the cost of coalescing for a stalled handler.

use criterion::{BatchSize, Throughput};
use informer_benches::{Widget, walk};
use informer_core::Obj;
use informer_core::listener::{Batches, Cause, DEFAULT_LIMIT, Notification, Overflow, Ring};

const KEYS: u64 = 10_000;
const COALESCE: Overflow = Overflow::Coalesce { limit: DEFAULT_LIMIT };

/// Returns one update for each key.
fn updates(before: &[Obj<Widget>], after: &[Obj<Widget>]) -> Vec<Notification<Widget>> {
    let update = |(old, new): (&Obj<Widget>, &Obj<Widget>)| Notification::Updated {
        old: old.clone(),
        new: new.clone(),
        cause: Cause::Watch,
    };
    before.iter().zip(after).map(update).collect()
}

fn objects(version: u64) -> Vec<Obj<Widget>> {
    (0..KEYS).map(|n| Widget::object(n, version)).collect()
}

fn main() {
    let mut c = informer_benches::criterion();
    let first = objects(1);
    let second = objects(2);
    let up = updates(&first, &second);
    let down = updates(&second, &first);

    // As in the driver: publish once, push to each ring, drain each ring, and reclaim the batch.
    let mut group = c.benchmark_group("fanout/a batch walked");
    for (ring_count, batch_size) in [1, 10, 100].into_iter().flat_map(|ring_count| [(ring_count, 1), (ring_count, 64)])
    {
        let mut rings: Vec<Ring<Widget>> = (0..ring_count).map(|_| Ring::new(Overflow::default())).collect();
        let mut batches = Batches::new();
        let mut buffer = Vec::new();
        let mut next = up.iter().chain(&down).cycle();
        group.throughput(Throughput::Elements(ring_count * batch_size));
        group.bench_function(format!("{batch_size} to {ring_count} rings"), |b| {
            b.iter(|| {
                buffer.extend(next.by_ref().take(batch_size as usize).cloned());
                let batch = batches.publish(&mut buffer).expect("the batch is not empty");
                for ring in &mut rings {
                    ring.push_batch(&batch);
                }
                drop(batch);
                let delivered: usize = rings.iter_mut().map(walk).sum();
                assert_eq!(delivered as u64, ring_count * batch_size);
                batches.reclaim(batch_size as usize, |notifications| notifications.for_each(drop));
            });
        });
    }
    group.finish();

    let mut group = c.benchmark_group("fanout/a handler that sleeps");
    group.throughput(Throughput::Elements(1));
    let mut ring = Ring::new(COALESCE);
    up.iter().for_each(|update| ring.push(update.clone()));
    let mut next = down.iter().chain(&up).cycle();
    // The check below must also hold when the benchmark runs once or is filtered out.
    for update in next.by_ref().take(2) {
        ring.push(update.clone());
    }
    group.bench_function("push, merged into one of 10,000 keys", |b| {
        b.iter(|| ring.push(next.next().expect("cycle never ends").clone()));
    });
    // The first update counts as in flight, so nothing is coalesced into it.
    assert!(ring.stats().merged > 0 && ring.len() as u64 == KEYS + 1, "every key has one entry: {}", ring.len());

    group.throughput(Throughput::Elements(KEYS));
    let stalled_ring = || {
        let mut ring = Ring::new(COALESCE);
        up.iter().for_each(|update| ring.push(update.clone()));
        ring
    };
    group.bench_function("10,000 keys pushed beyond the limit", |b| {
        b.iter_batched(|| (), |()| stalled_ring(), BatchSize::PerIteration);
    });
    group.bench_function("10,000 merged keys popped", |b| {
        b.iter_batched(
            stalled_ring,
            |mut ring| {
                let popped = std::iter::from_fn(|| ring.pop()).count();
                assert_eq!(popped as u64, KEYS);
                ring
            },
            BatchSize::PerIteration,
        );
    });
    group.throughput(Throughput::Elements(1));
    group.bench_function("begin to merge a full ring, and pop one", |b| {
        b.iter_batched(
            || {
                let mut ring = Ring::new(COALESCE);
                up.iter().take(DEFAULT_LIMIT).for_each(|update| ring.push(update.clone()));
                ring
            },
            |mut ring| {
                ring.push(up[DEFAULT_LIMIT].clone());
                ring.pop();
                ring
            },
            BatchSize::SmallInput,
        );
    });
    group.finish();
    c.final_summary();
}
