//! Checks the structure of the libraries: their layers and their released paths.

mod layers;
mod messages;
mod released_exports;
mod released_paths;
