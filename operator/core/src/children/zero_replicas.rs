//! Ends a count of zero that the reconciler has stated, once it leaves the count to others.
//!
//! A released field keeps its value. But an autoscaler does not start a workload that has no replicas, so a parent that
//! was paused would never resume. The zero of another client stays, because that client has stopped the workload.

use super::desired::{Desired, REPLICAS};
use super::marker::{Marker, STATED_ZERO_ANNOTATION};
use super::release::Released;
use crate::fieldset::FieldSet;
use crate::view::{WorkloadView, metadata};
use serde_json::Value;

impl Desired {
    /// The released fields that keep their values in `live`.
    pub(super) fn released_in(&self, live: &Value) -> impl Iterator<Item = &Released> {
        let resumes = self.resumes(live);
        self.released.iter().filter(move |field| !(resumes && field.is(REPLICAS)))
    }

    /// Gives the `body` that resumes `live` the count of a new object. Without one, the server sets its default.
    pub(super) fn resume(&self, body: &mut Value, live: &Value) {
        if let Some(count) = WorkloadView(self.initial()).stated_replicas().filter(|_| self.resumes(live)) {
            body["spec"]["replicas"] = count.into();
        }
    }

    /// True if we have stated the zero of `live`, and state it no more. Owning the field does not show that, because we
    /// also own another client's zero that was carried over to a new object.
    fn resumes(&self, live: &Value) -> bool {
        let owns_count = || {
            let ours = Marker::of(self.body()).and_then(|marker| metadata(live).apply_of(marker.manager));
            ours.is_some_and(|ours| FieldSet(ours.fields()).field("spec").field("replicas").owns_any())
        };
        WorkloadView(live).is_scaled_to_zero()
            && !WorkloadView(self.initial()).is_scaled_to_zero()
            && metadata(live).annotation(STATED_ZERO_ANNOTATION).is_some()
            && owns_count()
    }
}
