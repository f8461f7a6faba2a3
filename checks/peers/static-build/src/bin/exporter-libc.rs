//! The exporter with the allocator of its C library.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    informer_static_sides::export()
}
