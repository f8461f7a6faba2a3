//! `checks/peers/run crowd`: the peak memory of an operator that manages Secrets, in a cluster that is full of others' Secrets.

use crate::build::{self, Unbuilt};
use crate::cluster::Cluster;
use crate::forms::CLUSTER;
use crate::report::Better::AtMost;
use crate::report::{Bound, Report, Row, Side};
use crate::run::{Program, once_with};

/// 20 MB.
const MAX_ADDED_MIB: f64 = 19.0;

const ROWS: [Row; 3] = [
    Row { name: "peak RSS without others' Secrets", unit: "MiB" },
    Row { name: "added by small Secrets", unit: "MiB" },
    Row { name: "added by large Secrets", unit: "MiB" },
];

/// Secrets of one size.
struct Crowd {
    row: usize,
    count: usize,
    bytes: usize,
}

const CROWDS: [Crowd; 2] =
    [Crowd { row: 1, count: 100_000, bytes: 100 }, Crowd { row: 2, count: 1_000, bytes: 1_000_000 }];

/// A program, and how it lists.
struct Variant {
    name: &'static str,
    is_ours: bool,
    is_default: bool,
}

const VARIANTS: [Variant; 4] = [
    Variant { name: "ours, default", is_ours: true, is_default: true },
    Variant { name: "ours, pages", is_ours: true, is_default: false },
    Variant { name: "controller-runtime, default", is_ours: false, is_default: true },
    Variant { name: "controller-runtime, pages", is_ours: false, is_default: false },
];

/// The built programs.
pub struct Programs {
    ours: Program,
    peer: Program,
}

/// Builds both sides.
///
/// # Errors
///
/// If one cannot be built here.
pub fn build() -> Result<Programs, Unbuilt> {
    let peer = "controller-runtime";
    Ok(Programs {
        ours: Program { name: "ours", file: build::controller_side("ours-crowd")? },
        peer: Program { name: peer, file: build::go(peer, peer, "./crowd")? },
    })
}

impl Programs {
    /// Runs each side before and after each crowd is stored. `quick` takes a tenth of the Secrets.
    ///
    /// # Errors
    ///
    /// If the server or a side fails.
    pub fn measure(&self, quick: bool) -> Result<Report, String> {
        let mut sides = VARIANTS.map(|variant| Side { name: variant.name, values: vec![Vec::new(); ROWS.len()] });
        let mut bounds = Vec::new();
        let mut sizes = Vec::new();
        for Crowd { row, count, bytes } in CROWDS {
            let count = if quick { count / 10 } else { count };
            sizes.push(format!("{count} Secrets of {bytes} bytes"));
            let cluster = Cluster::empty()?;
            let alone = VARIANTS.iter().map(|variant| self.peak(variant, &cluster)).collect::<Result<Vec<_>, _>>()?;
            eprintln!("storing {count} Secrets");
            let load = ["load".into(), cluster.etcd_url()?, count.to_string(), bytes.to_string()];
            once_with::<usize>(&self.peer, &load, &[("KUBECONFIG", cluster.kubeconfig().as_os_str())])?;
            for ((variant, side), alone) in VARIANTS.iter().zip(&mut sides).zip(alone) {
                side.values[0].push(Some(alone));
                side.values[row].push(Some(self.peak(variant, &cluster)? - alone));
                if variant.is_ours {
                    bounds.push(Bound::absolute(ROWS[row].name, (variant.name, row), AtMost(MAX_ADDED_MIB)));
                }
            }
        }
        Ok(Report { title: format!("crowd: {}", sizes.join(", or ")), rows: ROWS.into(), sides: sides.into(), bounds })
    }

    fn peak(&self, variant: &Variant, cluster: &Cluster) -> Result<f64, String> {
        let peak: f64 = if variant.is_ours {
            let strategy = if variant.is_default { "default" } else { "pages" };
            once_with(&self.ours, &[strategy.into()], &[(CLUSTER, cluster.dir.as_os_str())])?
        } else {
            let is_default = variant.is_default.to_string();
            let kubeconfig = cluster.kubeconfig();
            let variables =
                [("KUBECONFIG", kubeconfig.as_os_str()), ("KUBE_FEATURE_WatchListClient", is_default.as_ref())];
            once_with(&self.peer, &[], &variables)?
        };
        eprintln!("  {}: {peak:.1} MiB", variant.name);
        Ok(peak)
    }
}
