//! Starts the controller of the example operator on a factory of the test's own.

macro_rules! example_on {
    ($module:ident, $runtime:ident) => {
        pub(crate) mod $module {
            use example_operator::App;
            use example_operator::tasks::Release;
            use std::sync::Arc;
            use $runtime::{Controller, Factory, Informer, InformerSpec, RunningController};

            pub(crate) fn start(apps: Informer<App>, release: Arc<Release>) -> RunningController {
                example_operator::$module::declare(Controller::new(apps).field_manager("app-operator"), release).start()
            }

            pub(crate) fn setup(factory: &Factory, namespace: &str) -> RunningController {
                start(factory.informer_with(InformerSpec::new().namespace(namespace)), Arc::new(Release::new(None)))
            }
        }
    };
}

example_on!(tasks, informer_tokio);
example_on!(threads, informer_blocking);
