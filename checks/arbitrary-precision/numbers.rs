//! The default build's tests of numbers, with the same expectations.

#[path = "../tests/operators/numbers.rs"]
mod operator;
#[path = "../../webhook/tests/webhooks/numbers.rs"]
mod webhooks;
