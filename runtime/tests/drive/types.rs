//! Compile-time guarantees: which public types are `Send + Sync`, and which implement `Error`.

use informer_core::DynamicObject;
use informer_runtime::base::clock::Clock;
use informer_runtime::base::sync::Signal;
use informer_runtime::base::sync::{WaitGroup, WaitGroupGuard};
use informer_runtime::client::config::{Config, ConfigError};
use informer_runtime::informers::cache::lister::{Index, Lister};
use informer_runtime::informers::cache::pages::{Page, PageToken, Pages};
use informer_runtime::informers::cache::store::SharedStore;
use informer_runtime::informers::events::Events;
use informer_runtime::informers::events::acked::{Item, ItemSource, Items};
use informer_runtime::informers::factory::{FactoryCore, FactoryOptions};
use informer_runtime::informers::handler::{Deliveries, HandlerOptions, Next, Registration};
use informer_runtime::informers::informer::{InformerHandle, InformerSpec};
use informer_runtime::operators::controller::{Context, ControllerCore, Work};
use informer_runtime::{Error, Lagging};

fn crosses_threads<T: Send + Sync + 'static>() {}

fn is_an_error<E: std::error::Error + Send + Sync + 'static>() {}

#[test]
fn every_public_type_may_cross_threads() {
    crosses_threads::<(InformerHandle<DynamicObject>, InformerSpec<DynamicObject>, Lister<DynamicObject>)>();
    crosses_threads::<(Index<DynamicObject, u16>, Pages<DynamicObject>, Page<DynamicObject>, PageToken)>();
    crosses_threads::<(Index<DynamicObject>, SharedStore<DynamicObject>, Registration, HandlerOptions)>();
    crosses_threads::<(Deliveries<DynamicObject>, Next<DynamicObject>)>();
    crosses_threads::<(FactoryCore, FactoryOptions, WaitGroup, WaitGroupGuard, Clock, Signal)>();
    crosses_threads::<(ControllerCore, Context<DynamicObject>, Work)>();
    crosses_threads::<(Events<DynamicObject>, Item<DynamicObject>, ItemSource<DynamicObject>, Items<DynamicObject>)>();
    crosses_threads::<(Config, Lagging)>();
}

#[test]
fn error_types_implement_error() {
    is_an_error::<Error>();
    is_an_error::<ConfigError>();
}
