//! Readiness and staged rollouts on the live cluster. `INFORMER_FAULT_SEED` sets the seed of the histories.

mod live;
