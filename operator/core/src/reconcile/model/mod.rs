//! Drives the real machine, rollout and queue through histories of whole fleets in virtual time, and judges them by the harm to
//! their users.
//!
//! | Part | Modules |
//! |---|---|
//! | The cluster | `server`, `pods`, `stuck_pods`, `databases`, `requests`, `world` and `incidents` |
//! | The operator | `app` and `reconciler` are the user's code; `caches`, `driver` and `leader` take the runtime's place |
//! | The oracles | `safety`, `harm`, `progress` and `cleanups` |
//! | The recording | `recorder` and `transcript` |
//! | The histories | `random`, and the particular ones in `deletions`, `features`, `restores`, `rollouts` and `tenants` |
//! | The histories with a `script` | The modules named `scripted_*`, and `distant`, which has an oracle of its own |
//!
//! `MODEL_SEEDS=100..5000` runs other random histories. A failure prints its history. `MODEL_RECORD` turns on the
//! [`recorder`].

mod app;
mod caches;
mod cleanups;
mod databases;
mod deletions;
mod distant;
mod driver;
mod features;
mod harm;
mod incidents;
mod leader;
mod pods;
mod progress;
mod random;
mod reconciler;
mod recorder;
mod requests;
mod restores;
mod rollouts;
mod safety;
mod script;
mod scripted_claims;
mod scripted_exact;
mod scripted_passwords;
mod scripted_pruning;
mod scripted_retention;
mod scripted_scaling;
mod scripted_sharing;
mod scripted_stalled;
mod scripted_status;
mod scripted_tasks;
mod scripted_teardown;
mod scripted_unsaved;
mod server;
mod stuck_pods;
mod tenants;
mod transcript;
mod world;
