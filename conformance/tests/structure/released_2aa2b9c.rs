//! The re-exports that release 2aa2b9c added to those in `released_9c0085d`. Never edit this list.
#![allow(unused_imports, deprecated)]

macro_rules! adapter_names {
    ($root:ident) => {
        const _: () = {
            use $root::{CheckReport, End, Need, Operator, ParentStatus, Reconciler};
        };
        const _: () = {
            use $root::prelude::{End, Need, Operator, ParentStatus, Reconciler};
        };
    };
}

adapter_names!(informer_tokio);
adapter_names!(informer_smol);
adapter_names!(informer_blocking);

const _: () = {
    use informer_runtime::exports::{CheckReport, End, Need, ParentStatus};
};
const _: () = {
    use informer_runtime::prelude::{End, Need, ParentStatus};
};
const _: () = {
    use informer_testkit::{Admission, Denial, EtcdSnapshot, RunningOperator, Webhook};
};
