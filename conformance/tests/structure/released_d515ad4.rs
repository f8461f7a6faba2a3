//! The re-exports that release d515ad4 added to those in `released_2aa2b9c`. Never edit this list.
#![allow(unused_imports, deprecated)]

macro_rules! adapter_names {
    ($root:ident) => {
        const _: () = {
            use $root::{monitoring::MetricsCollector, projection};
        };
        const _: () = {
            use $root::prelude::{LossyObjectMeta, projection};
        };
    };
}

adapter_names!(informer_tokio);
adapter_names!(informer_smol);
adapter_names!(informer_blocking);

const _: () = {
    use informer_runtime::exports::{monitoring::MetricsCollector, projection};
};
const _: () = {
    use informer_runtime::prelude::{LossyObjectMeta, projection};
};
