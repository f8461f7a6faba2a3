//! Compile-time checks of the adapter's public types.

use super::adapter::caching::{
    Conflict, IndexError, MutationCheck, Objects, OverlayError, OwnWrites, Page, PageToken, Pages, QueueKind,
    SavedError, SelectorError, Settled, Snapshot, TokenError,
};
use super::adapter::connection::ConfigError;
use super::adapter::core::controller::Any;
use super::adapter::handlers::{HandlerOptions, Item, ItemOptions, Registration, RingStats};
use super::adapter::monitoring::{Lagging, Notice, Observed};
use super::adapter::objects::{
    DecodeError, KeyError, LossyObjectMeta, OwnerRef, OwnerReference, ParseResourceError, StringMap,
};
use super::adapter::requests::Status;
use super::adapter::triggers::{Mapper, OwnerOf, Predicate, When};
use super::adapter::*;

fn crosses_threads<T: Send + Sync + 'static>() {}

#[test]
fn public_types_are_send_and_sync() {
    type D = DynamicObject;
    crosses_threads::<(Client, Config, Factory, FactoryOptions)>();
    crosses_threads::<(Informer<D>, InformerSpec<D>, Item<D>, ItemOptions)>();
    crosses_threads::<(Lister<D>, Index<D>, Registration, HandlerOptions)>();
    crosses_threads::<(RunningController, Context<D>)>();
    crosses_threads::<Api<D>>();
    crosses_threads::<(Lagging, Error)>();
    fn sends<T: Send + 'static>() {}
    sends::<Controller<D>>();
}

/// A user who stores a result or wraps a call can import all of its types from the crate root.
#[test]
fn types_in_public_signatures_are_exported_at_the_root() {
    type D = DynamicObject;
    // These only have to compile. Each spells out the signature of a public function.
    let _: fn(&[u8], &Resource) -> Result<D, DecodeError> = D::decode;
    let _: fn(&Lister<D>) -> Objects<D> = Lister::list;
    let _: fn(&Lister<D>) -> Snapshot<D> = Lister::snapshot;
    let _: fn(&Pages<D>, &PageToken) -> Result<Page<D>, TokenError> = Pages::after;
    let _: fn(&Index<D>, &str) -> Result<Objects<D>, IndexError> = Index::try_get;
    let _: fn(&OwnWrites<D>, Obj<D>) -> Result<bool, OverlayError> = OwnWrites::put;
    let _: fn(&OwnWrites<D>) -> Vec<Settled<D>> = OwnWrites::settle;
    let _: fn(&Registration) -> RingStats = Registration::stats;
    let _: fn(InformerSpec<D>, QueueKind) -> InformerSpec<D> = InformerSpec::queue;
    let _: fn(InformerSpec<D>, MutationCheck<D>) -> InformerSpec<D> = InformerSpec::check_mutations;
    let _: fn(Vec<OwnerReference>, StringMap) -> LossyObjectMeta =
        |owner_references, labels| LossyObjectMeta { owner_references, labels, ..LossyObjectMeta::default() };
    let _: fn(OwnerRef<'_>) -> String = |owner| owner.name.to_string();
    let _: fn(&Observed<'_>) -> Option<Notice> =
        |observed| if let Observed::Notice { notice, .. } = observed { Some((*notice).clone()) } else { None };
    let _: fn(Error) -> Option<Status> =
        |error| if let Error::Api(refused) = error { Some(refused.status) } else { None };
    let _: fn(&str) -> Result<Key, KeyError> = str::parse;
    let _: fn(&str) -> Result<Resource, ParseResourceError> = str::parse;
    let _: fn(&str) -> Result<LabelSelector, SelectorError> = str::parse;
    let _: fn(&str) -> Result<Config, ConfigError> = Config::from_url;
    let _: fn(SavedError) -> Error = Error::from;
    let _: fn(Conflict) -> Error = Error::from;
    fn filtered<T: Object, P: Predicate<T>, M: Mapper<T>>(
        all: Controller<T>,
        of: &Informer<T>,
        passes: P,
        map: M,
    ) -> Controller<T> {
        all.when(passes).watches(of, map)
    }
    let _ = filtered::<D, When<Any>, OwnerOf>;
}

#[test]
fn error_implements_std_error() {
    fn is_an_error<E: std::error::Error + Send + Sync + 'static>() {}
    is_an_error::<Error>();
}
