//! Checks the structure of the libraries: their layers, their released paths, and what the manual says of them.

mod circles;
mod layers;
mod manual;
mod reasons;
mod released_0d60a83;
mod released_2aa2b9c;
mod released_8ed56230;
mod released_916ff16;
mod released_9c0085d;
mod released_d515ad4;
mod released_exports;
mod released_paths;
mod source;
