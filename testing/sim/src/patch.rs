//! The patch formats that depend on a schema, and the field ownership behind server-side apply.

pub(crate) mod fields;
pub(crate) mod managers;
pub(crate) mod strategic;
