//! Checks the structure of the libraries: their layers and their released paths.

mod layers;
mod messages;
mod released_0d60a83;
mod released_9c0085d;
mod released_exports;
mod released_paths;
