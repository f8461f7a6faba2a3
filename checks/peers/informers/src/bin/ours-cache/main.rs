//! Our side of `checks/peers/run cache`. `informer_peers::cache` describes its jobs.

mod queue;
mod readers;
mod store;
mod tiny;

use informer_peers::cache::Job;

fn main() {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    let _entered = runtime.enter();
    let figures = match Job::from_args() {
        (Job::Store, objects) => store::measure(objects),
        (Job::Queue, keys) => informer_peers::queue::cycle::<queue::Ours>(keys),
        (Job::Reconcile, objects) => queue::reconcile(objects),
        (Job::Relist, objects) => readers::relist(objects),
        (Job::Additions, objects) => readers::additions(objects),
        (Job::OneKey, objects) => readers::one_key(objects),
    };
    figures.print_and_exit()
}
