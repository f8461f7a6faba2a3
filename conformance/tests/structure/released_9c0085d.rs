//! The re-exports that release 9c0085d added to those in `released_0d60a83`. Never edit this list.
#![allow(unused_imports, deprecated)]

macro_rules! shared_names {
    ($($root:ident)::+) => {
        use $($root)::+::monitoring::{ChildAction, ChildChange};
        use $($root)::+::objects::IntoChild;
        use $($root)::+::{Plan, Readiness, Rollout, impl_object};
    };
}

// The root has every name of the modules too, hidden from rustdoc.
macro_rules! hidden_names {
    ($($root:ident)::+) => {
        use $($root)::+::{ChildAction, ChildChange, IntoChild};
    };
}

macro_rules! prelude_names {
    ($root:ident) => {
        use $root::prelude::{Readiness, Rollout, impl_object};
    };
}

const _: () = {
    shared_names!(informer_runtime::exports);
};
const _: () = {
    hidden_names!(informer_runtime::exports);
    prelude_names!(informer_runtime);
};
const _: () = {
    shared_names!(informer_tokio);
};
const _: () = {
    hidden_names!(informer_tokio);
    prelude_names!(informer_tokio);
};
const _: () = {
    shared_names!(informer_smol);
};
const _: () = {
    hidden_names!(informer_smol);
    prelude_names!(informer_smol);
};
const _: () = {
    shared_names!(informer_blocking);
};
const _: () = {
    hidden_names!(informer_blocking);
    prelude_names!(informer_blocking);
};
const _: () = {
    use informer_testkit::PodState;
};
