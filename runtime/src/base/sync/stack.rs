//! The stack size of our threads that decode or drop the user's objects. Both recurse as deeply as an object nests.

/// The stack size of the program's own runtime cannot be read, so this is generous. Unused pages take no memory.
const LARGE: usize = 16 << 20;

/// What `std::thread` uses without `RUST_MIN_STACK`.
const DEFAULT: usize = 2 << 20;

/// 16 MiB, or a larger `RUST_MIN_STACK`.
pub fn stack_size() -> usize {
    rust_min_stack().max(LARGE)
}

/// Like [`stack_size`], for threads of which there can be hundreds. Those keep Rust's default on a 32-bit target, whose
/// address space they would fill.
pub fn stack_size_for_many() -> usize {
    if cfg!(target_pointer_width = "64") { stack_size() } else { rust_min_stack() }
}

fn rust_min_stack() -> usize {
    std::env::var("RUST_MIN_STACK").ok().and_then(|bytes| bytes.parse().ok()).unwrap_or(DEFAULT)
}
