//! [`HaltedControllers`]: the controllers that have stopped because a source has ended.

use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex};
use crate::informers::informer::{Ending, Status};

/// The halted controllers of one factory. A controller itself is freed when its workers end.
#[derive(Default)]
pub(crate) struct HaltedControllers(Mutex<Vec<Arc<Expectation>>>);

/// Whether the program still expects a controller to run.
pub(crate) struct Expectation {
    name: Arc<str>,
    primary: Arc<Status>,
    is_withdrawn: AtomicBool,
}

impl Expectation {
    /// Records that the program has stopped the controller.
    pub(crate) fn withdraw(&self) {
        self.is_withdrawn.store(true, Ordering::Release);
    }

    fn holds(&self) -> bool {
        !self.is_withdrawn.load(Ordering::Acquire) && self.primary.lifecycle.ending() != Some(Ending::Requested)
    }
}

impl HaltedControllers {
    /// Notes the start of a controller, which replaces a halted one of the same name.
    pub(crate) fn started(&self, name: Arc<str>, primary: Arc<Status>) -> Arc<Expectation> {
        self.0.lock().retain(|halted| halted.name != name && halted.holds());
        Arc::new(Expectation { name, primary, is_withdrawn: AtomicBool::new(false) })
    }

    pub(crate) fn add(&self, controller: &Arc<Expectation>) {
        if controller.holds() {
            self.0.lock().push(Arc::clone(controller));
        }
    }

    /// The names of those that the program has neither stopped nor replaced.
    pub(crate) fn names(&self) -> Vec<Arc<str>> {
        self.0.lock().iter().filter(|halted| halted.holds()).map(|halted| Arc::clone(&halted.name)).collect()
    }
}
