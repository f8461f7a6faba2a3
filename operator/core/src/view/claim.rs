//! [`ClaimView`]: the members of a PersistentVolumeClaim.

use super::MetadataView;
use serde_json::Value;

view! {
    /// A PersistentVolumeClaim, or the template of one. Its sizes are quantities.
    ClaimView {
        metadata: MetadataView<'a> = "metadata";
        volume_name: Option<&'a str> = "spec" / "volumeName";
        requested_size: &'a Value = "spec" / "resources" / "requests" / "storage";
        phase: &'a str = "status" / "phase";
        capacity: &'a Value = "status" / "capacity" / "storage";
        allocated_size: &'a Value = "status" / "allocatedResources" / "storage";
        resize_status: &'a str = "status" / "allocatedResourceStatuses" / "storage";
        modify_status: Option<&'a str> = "status" / "modifyVolumeStatus" / "status";
    }
}
