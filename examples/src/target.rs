//! [`Target`]: the cluster that an example's command line selects.

use informer_blocking::Config;
use informer_testkit::Cluster;
use std::error::Error;

/// A real cluster, or a simulated one that runs until this is dropped.
pub struct Target {
    /// How to connect. A program of your own calls `Client::connect_default()` instead.
    pub config: Config,
    /// `None` for a real cluster.
    pub simulator: Option<Cluster>,
}

impl Target {
    /// Selects the cluster of `--kubeconfig FILE`. Without arguments, it starts a simulated one.
    ///
    /// # Errors
    ///
    /// If there are other arguments, the kubeconfig is invalid, or the simulator does not start.
    pub fn from_arguments() -> Result<Self, Box<dyn Error>> {
        match Vec::from_iter(std::env::args_os().skip(1)).as_slice() {
            [] => {
                let simulator = Cluster::simulated()?;
                Ok(Target { config: simulator.config(), simulator: Some(simulator) })
            }
            [flag, file] if flag == "--kubeconfig" => {
                Ok(Target { config: Config::from_kubeconfig(file, None)?, simulator: None })
            }
            _ => Err("expected no arguments, or --kubeconfig FILE".into()),
        }
    }
}
