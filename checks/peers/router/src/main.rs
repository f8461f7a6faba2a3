//! Our side of `checks/peers/run join`: the example `router`, with `side` in the place of its demo.

#[path = "../../../../examples/router/kinds.rs"]
mod kinds;
mod side;

use side as demo;

include!(concat!(env!("OUT_DIR"), "/example.rs"));
