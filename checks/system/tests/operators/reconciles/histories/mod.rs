//! What a release does to a fleet of StatefulSets, in one history after another. The checks read every state of the StatefulSets.

mod children;
mod fleet;
mod live;
mod release;
mod slots;
mod warnings;

use super::*;
use fleet::Fleet;
use release::Release;
use std::collections::BTreeSet;
use std::time::Duration;

/// Six parents of which a release has broken as many as it has slots.
const STOPPED: &[(&str, usize)] = &[("Progressing False", 2), ("Waiting True", 4)];

fn names<const N: usize>(names: [&str; N]) -> BTreeSet<String> {
    names.map(String::from).into()
}
