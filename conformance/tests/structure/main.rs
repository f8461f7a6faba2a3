//! Checks the structure of the libraries: their layers and their released paths.

mod layers;
mod released_paths;
