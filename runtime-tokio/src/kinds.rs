//! Following every kind of a cluster, with [`Factory::follow_kinds`].

informer_runtime::kinds_module!(KindEventStream, informer_runtime::adapters::executor::AsyncFactory, async await);
