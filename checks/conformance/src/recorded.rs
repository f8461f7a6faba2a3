//! Compares the recorded outcomes of client-go with the scenarios' expectations.
//!
//! `checks/peers/client-go/play` writes one outcome per scenario to `client-go/`, under the scenario's file name. It runs in
//! virtual time, so the scenario's time bounds apply without a tolerance.
//!
//! ```
//! use informer_conformance::recorded::differences;
//! use informer_conformance::scenario::ScenarioFile;
//! use std::path::Path;
//!
//! let here = Path::new(env!("CARGO_MANIFEST_DIR"));
//! let scenario = ScenarioFile::from_file(here.join("scenarios/relist-order.json")).unwrap();
//! assert_eq!(differences(&scenario, &here.join("client-go")).unwrap(), Some(vec![]));
//! assert_eq!(differences(&scenario, &here.join("src")).unwrap(), None, "nothing is recorded there");
//! ```

use crate::expect::{ClientGo, compare};
use crate::form::FormError;
use crate::invariants::invariants;
use crate::outcome::Outcome;
use crate::queue::{QueueOutcome, compare_queue};
use crate::scenario::ScenarioFile;
use std::path::Path;

/// The folder of client-go's outcomes, and their `runtime`.
pub const CLIENT_GO: &str = "client-go";

impl ScenarioFile {
    /// Returns the file's `expect.clientGo`.
    pub fn client_go(&self) -> Option<&ClientGo> {
        match self {
            ScenarioFile::Informer(scenario) => scenario.expect.client_go.as_ref(),
            ScenarioFile::Queue(scenario) => scenario.expect.client_go.as_ref(),
        }
    }
}

/// Returns the unmet expectations and violated invariants in the outcome of client-go in `folder`, or `None` if no outcome
/// is recorded there.
///
/// # Errors
/// If the recorded file is unreadable or invalid, or belongs to another runtime.
pub fn differences(scenario: &ScenarioFile, folder: &Path) -> Result<Option<Vec<String>>, FormError> {
    let file = folder.join(format!("{}.json", scenario.name()));
    if !file.exists() {
        return Ok(None);
    }
    let check_runtime = |runtime: &str| {
        let problem = || format!("is {runtime:?}, but this is the folder of {CLIENT_GO}");
        if runtime == CLIENT_GO { Ok(()) } else { Err(FormError::at("runtime", problem()).in_file(&file)) }
    };
    Ok(Some(match scenario {
        ScenarioFile::Informer(scenario) => {
            let outcome = Outcome::from_file(&file)?;
            check_runtime(&outcome.runtime)?;
            let mut found = compare(scenario, &outcome, 0);
            found.extend(invariants(&outcome, scenario));
            found
        }
        ScenarioFile::Queue(scenario) => {
            let outcome = QueueOutcome::from_file(&file)?;
            check_runtime(&outcome.runtime)?;
            compare_queue(scenario, &outcome, 0)
        }
    }))
}
