//! The main job with `--kubeconfig`. It checks its own result.

use example_operator::demo;
use informer_testkit::Cluster;
use std::ffi::OsString;
use std::process::ExitCode;

fn assert_demo_passes() {
    let cluster = Cluster::real().unwrap();
    let arguments = ["operator", "--late-crash", "--apps", "8", "--kubeconfig"].map(OsString::from);
    let command_line = arguments.into_iter().chain([cluster.kubeconfig().unwrap().into()]);
    assert_eq!(demo::main_with(command_line, demo::ON_THREADS), ExitCode::SUCCESS);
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
