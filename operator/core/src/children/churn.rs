//! [`Churn`]: notices a child whose desired contents differ in every reconcile, such as a random password.
//!
//! Each write of such a child starts the next reconcile. Each reconcile is compared with the one before it:
//!
//! | Contents | Inputs: the parent and the tracked reads | The change is |
//! |---|---|---|
//! | The same | Any | None. The count starts again. |
//! | Other | Other | Explained. The count starts again. |
//! | Other | The same | Unexplained. It is counted, and beyond [`MAX_CHANGES`] in a row it is not written. |
//!
//! A child that follows an untracked input is stated twice alike sooner or later, and is then written.

/// How many unexplained changes in a row are written.
const MAX_CHANGES: u8 = 3;

/// How the desired contents of one child have changed from reconcile to reconcile.
#[derive(Clone, Copy, Default)]
pub(crate) struct Churn {
    /// Of the contents in the last reconcile.
    fingerprint: u64,
    /// A hash of the inputs of the last reconcile.
    inputs: u64,
    /// The unexplained changes in a row.
    changes: u8,
}

/// How a child's desired contents compare with those of the last reconciles.
#[derive(PartialEq)]
pub(crate) enum Stability {
    /// Both the contents and the inputs have changed.
    FollowsInputs,
    /// The contents are the same, or have had at most [`MAX_CHANGES`] unexplained changes in a row.
    Tolerable,
    /// The contents keep changing although the inputs do not, so they must not be written.
    Unstable,
}

impl Churn {
    /// Records the contents that a reconcile states, with the hash of its inputs.
    pub(crate) fn record(&mut self, fingerprint: u64, inputs: u64) -> Stability {
        let is_explained = fingerprint != self.fingerprint && inputs != self.inputs;
        let is_unexplained = fingerprint != self.fingerprint && inputs == self.inputs;
        let changes = if is_unexplained { self.changes.saturating_add(1) } else { 0 };
        *self = Churn { fingerprint, inputs, changes };
        if is_explained {
            Stability::FollowsInputs
        } else if changes <= MAX_CHANGES {
            Stability::Tolerable
        } else {
            Stability::Unstable
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contents_that_never_repeat_are_refused_until_they_do() {
        let mut churn = Churn::default();
        let admitted = [1, 2, 3, 4, 5, 6, 6, 7].map(|fingerprint| churn.record(fingerprint, 1) != Stability::Unstable);
        assert_eq!(admitted, [true, true, true, true, false, false, true, true]);
    }

    #[test]
    fn changed_inputs_explain_any_number_of_changes() {
        let mut churn = Churn::default();
        assert!((1..20).all(|edit| churn.record(edit, edit) == Stability::FollowsInputs));
    }
}
