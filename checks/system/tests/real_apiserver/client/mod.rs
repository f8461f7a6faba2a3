//! The API client and its helpers. `suite.rs` is compiled once for each runtime.
#![allow(clippy::duplicate_mod)]

mod fixtures;
mod updates;

#[path = "."]
mod blocking {
    use informer_blocking as adapter;
    use std::convert::{identity as ready, identity as wait};

    const RUNTIME: &str = "blocking";

    macro_rules! inline {
        ($body:block) => {
            $body
        };
    }

    macro_rules! complete {
        ($call:expr) => {
            $call
        };
    }

    fn in_runtime(work: impl FnOnce()) {
        work();
    }

    mod suite;
}

#[path = "."]
mod on_tokio {
    use informer_tokio as adapter;
    use std::future::ready;
    use std::sync::LazyLock;
    use tokio::runtime::Runtime;

    const RUNTIME: &str = "tokio";

    macro_rules! inline {
        ($body:block) => {
            async { $body }
        };
    }

    macro_rules! complete {
        ($call:expr) => {
            $call.await
        };
    }

    /// The bound checks that every call can be made from a spawned task.
    fn wait<R>(call: impl Future<Output = R> + Send) -> R {
        static TOKIO: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());
        TOKIO.block_on(call)
    }

    fn in_runtime(work: impl FnOnce() + Send) {
        wait(async { work() });
    }

    mod suite;
}
