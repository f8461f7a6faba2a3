//! Checks the structure of the libraries: their layers, and what the manual says of them.

mod circles;
mod layers;
mod manual;
mod reasons;
mod source;
