//! The default build's tests of numbers, with the same expectations.

#[path = "../system/tests/operators/numbers.rs"]
mod operator;
#[path = "../../operator/webhook/tests/webhooks/numbers.rs"]
mod webhooks;
