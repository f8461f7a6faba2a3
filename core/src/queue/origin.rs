//! [`Origin`]: what has queued a key.

/// What has queued a key: a source of events, by the number that the controller's driver gave it, or one of the
/// constants below. An enum would make each entry of the queue eight bytes larger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Origin(u16);

impl Origin {
    /// The end of a delay, or an add that names no source.
    pub(crate) const UNNAMED: Origin = Origin(0);

    /// A timer for a run in which only the library has work to do. Any other add of the key replaces this origin.
    pub(crate) const FOLLOW_UP: Origin = Origin(u16::MAX - 1);

    /// A change of an object, in a queue without a controller. It is never a retry.
    pub(crate) const CHANGE: Origin = Origin(u16::MAX - 2);

    pub(crate) const fn from_number(source: u16) -> Self {
        Origin(source)
    }

    pub(crate) const fn number(self) -> u16 {
        self.0
    }
}
