//! Copies the source of the example operator without its call of `skip_timer_reconciles`.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

const EXAMPLE: &str = "../../../examples/operator/src/tasks.rs";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={EXAMPLE}");
    let source = fs::read_to_string(EXAMPLE)?.replace(".skip_timer_reconciles()", "");
    // `include!` does not accept a module's own documentation.
    let source = source.replace("//!", "//");
    Ok(fs::write(Path::new(&env::var("OUT_DIR")?).join("example.rs"), source)?)
}
