//! Checks the scenario files and `rules.tsv`, and plays the scenarios in virtual time.

mod files;
mod rules;
mod virtual_time;
