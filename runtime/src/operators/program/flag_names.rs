//! [`FlagNames`]: how the library's flags are written in one operator.

use clap::Command;
use std::collections::BTreeSet;

/// The long names and aliases of the user's flags. A library flag with such a name gets the prefix `operator-`.
#[derive(Clone, Default)]
pub struct FlagNames(BTreeSet<String>);

impl FlagNames {
    pub(super) fn of(own: &Command) -> Self {
        let mut names = BTreeSet::new();
        for arg in own.get_arguments() {
            names.extend(arg.get_long().map(String::from));
            names.extend(arg.get_all_aliases().into_iter().flatten().map(String::from));
        }
        FlagNames(names)
    }

    pub(super) fn is_taken(&self, name: &str) -> bool {
        self.0.contains(name)
    }

    /// How the library's flag `name` is written, as in `--namespace` or `--operator-namespace`.
    pub fn spelling(&self, name: &str) -> String {
        if self.is_taken(name) { format!("--operator-{name}") } else { format!("--{name}") }
    }
}
