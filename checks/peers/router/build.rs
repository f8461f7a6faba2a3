//! Copies the source of the example `router`, without the documentation and the modules at its top.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

const EXAMPLE: &str = "../../../examples/router.rs";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={EXAMPLE}");
    let source = fs::read_to_string(EXAMPLE)?;
    let (_, program) = source.split_once("mod kinds;").ok_or("the example has no module `kinds`")?;
    Ok(fs::write(Path::new(&env::var("OUT_DIR")?).join("example.rs"), program)?)
}
