//! Every public path of release 0d60a83. A change that removes one fails to compile here. Never edit this list.
#![allow(unused_imports, deprecated)]

use informer_kube::kube5::client;
use informer_kube::{FenceLayer, FenceService, KubeControllerExt};
