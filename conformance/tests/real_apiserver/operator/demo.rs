//! The main job with `--kubeconfig`. It checks its own result.

use example_operator::cluster::Result;
use example_operator::demo::{self, Program};
use example_operator::tasks::Release;
use example_operator::threads;
use informer_blocking::prelude::*;
use informer_testkit::Cluster;
use std::ffi::OsString;
use std::process::ExitCode;

fn manager(config: &Config, options: ManagerOptions, release: Release) -> Result<Manager> {
    let manager = Manager::new(Client::connect(config.clone())?, options)?;
    let apps = manager.factory().informer_with(InformerSpec::new().namespace(&config.namespace));
    threads::Operator::with_release(manager.factory(), release).start(apps);
    Ok(manager)
}

fn assert_demo_passes() {
    let cluster = Cluster::real().unwrap();
    let program = Program {
        main: threads::main,
        start: |config, options, release| {
            let manager = manager(config, options, release)?;
            Ok((manager.handle(), std::thread::spawn(move || manager.run())))
        },
        plan: |config, options, release| Ok(manager(config, options, release)?.plan()?),
    };
    let arguments = ["operator", "--apps", "8", "--kubeconfig"].map(OsString::from);
    let command_line = arguments.into_iter().chain([cluster.kubeconfig().unwrap().into()]);
    assert_eq!(demo::main_with(command_line, program), ExitCode::SUCCESS);
}

#[test]
#[ignore = "needs a real API server"]
fn demo_passes_on_a_bare_server() {
    assert_demo_passes();
}

mod live {
    #[test]
    #[ignore = "needs a live cluster"]
    fn demo_passes_beside_the_controller_manager() {
        super::assert_demo_passes();
    }
}
