//! Reads kube-runtime's `Action`, which has constructors but no accessor.
//!
//! kube's `finalizer` returns that type, so a reconciler cannot use another one. Its `Debug` output is the only view of the
//! delay, and is the same in all major versions. Two checks keep a change in kube from being misread: the type must have the
//! size of that one field, and the delay must print as exactly the text that it was read from.

use informer_tokio::ReconcileError;
use std::any::type_name;
use std::fmt::Debug;
use std::time::Duration;

/// The delay of `Action::requeue`, or `None` for `Action::await_change`.
pub(crate) fn requeue_after<A: Debug>(action: &A) -> Result<Option<Duration>, ReconcileError> {
    const {
        assert!(
            size_of::<A>() == size_of::<Option<Duration>>(),
            "start_kube needs a reconciler that returns kube's Action"
        );
    }
    let text = format!("{action:?}");
    let delay = text.split_once("Some(").and_then(|(_, rest)| parse_duration(rest.split_once(')')?.0));
    if text == format!("Action {{ requeue_after: {delay:?} }}") {
        return Ok(delay);
    }
    Err(ReconcileError::retry(format_args!(
        "cannot read {text} of type {} as kube-runtime's Action; a new version of kube may need a newer informer-kube",
        type_name::<A>()
    )))
}

/// The inverse of `Duration`'s `Debug`, which prints every significant digit.
fn parse_duration(text: &str) -> Option<Duration> {
    let units = [("ns", 0), ("µs", 3), ("ms", 6), ("s", 9)];
    let (number, digits) = units.into_iter().find_map(|(unit, digits)| Some((text.strip_suffix(unit)?, digits)))?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let nanos: u128 = format!("{whole}{fraction:0<digits$}").parse().ok()?;
    Some(Duration::new((nanos / 1_000_000_000).try_into().ok()?, (nanos % 1_000_000_000) as u32))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube::runtime::controller::Action;

    #[test]
    fn every_delay_is_read_exactly() {
        assert_eq!(requeue_after(&Action::await_change()), Ok(None));
        let nanos = (0..9).map(|power| 10_u32.pow(power)).flat_map(|nanos| [nanos - 1, nanos, nanos + 1, 7 * nanos]);
        for nanos in nanos.chain([123_456_789, 999_999_999]) {
            for delay in [0, 1, 300, u64::MAX].map(|seconds| Duration::new(seconds, nanos)) {
                assert_eq!(requeue_after(&Action::requeue(delay)), Ok(Some(delay)));
            }
        }
    }

    #[test]
    fn another_format_is_an_error() {
        struct Prints(&'static str);
        impl Debug for Prints {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.0)
            }
        }
        for text in [
            "RequeueAfter(5s)",
            "Action { requeue_at: Some(5s) }",
            "Action { requeue_after: Some(5m) }",
            "Action { requeue_after: Some(1.5ns) }",
            "Action { requeue_after: None, forget: true }",
        ] {
            let error = requeue_after(&Prints(text)).unwrap_err();
            assert!(error.message().contains(text) && !error.gives_up(), "{error:?}");
        }
    }
}
