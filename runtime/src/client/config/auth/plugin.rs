//! Caches the credential of an exec plugin or auth provider, and fetches it when [`Refresh`] says so.
//!
//! A fetch has its own thread. It therefore blocks no executor, and outlives the request that started it: a login in a browser
//! takes longer than a request waits.

use super::{Exec, Oidc, Secret, credential_error};
use crate::base::error::ConfigError;
use crate::base::guard;
use crate::base::sync::{Mutex, Signal, thread};
use informer_core::__private::credentials::{Decision, Refresh};
use informer_core::time::Time;
use rustls::sign::CertifiedKey;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

/// How long an [`ExitGuard`] waits.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

type Fetched = Result<Arc<Credential>, ConfigError>;

/// A source of credentials and its cache. All clones of a `Config` share it.
pub(crate) struct Plugin {
    pub(crate) source: PluginKind,
    state: Mutex<State>,
    finished: Signal,
}

/// Where a credential is fetched from.
pub(crate) enum PluginKind {
    Exec(Exec),
    Oidc(Oidc),
}

/// The cached credential, and the progress of fetching the next one.
#[derive(Default)]
struct State {
    refresh: Refresh,
    credential: Option<Arc<Credential>>,
    /// The result of the latest fetch.
    latest: Option<Fetched>,
    /// The number of finished fetches.
    fetches: u64,
    is_fetching: bool,
}

/// A token, a client certificate, or both.
pub(crate) struct Credential {
    pub(crate) token: Option<Secret>,
    pub(crate) certificate: Option<Arc<CertifiedKey>>,
    expires: Option<Time>,
    pub(crate) generation: u64,
}

/// A request's claim on a credential.
pub(crate) struct Pending<'a> {
    plugin: &'a Plugin,
    ready: Option<Fetched>,
    fetches: u64,
}

impl Plugin {
    pub(crate) fn new(source: PluginKind) -> Arc<Self> {
        let refresh = match source {
            PluginKind::Exec(_) => Refresh::default(),
            PluginKind::Oidc(_) => Refresh::foreground(),
        };
        Arc::new(Plugin { source, state: Mutex::new(State { refresh, ..State::default() }), finished: Signal::new() })
    }

    /// The guard for the `Config`, if an interrupted fetch would lose the login.
    pub(crate) fn exit_guard(self: &Arc<Self>) -> Option<Arc<ExitGuard>> {
        matches!(self.source, PluginKind::Oidc(_)).then(|| Arc::new(ExitGuard(Arc::clone(self))))
    }

    /// Asks for the credential without blocking. If a fetch is due, `prepare` returns the function that performs it.
    pub(crate) fn request<F>(self: &Arc<Self>, prepare: impl FnOnce() -> F) -> Pending<'_>
    where
        F: FnOnce(&Arc<Self>) -> Result<Credential, ConfigError> + Send + 'static,
    {
        let mut state = self.state.lock();
        let decision = state.refresh.request(now());
        let ready = match decision {
            Decision::Use | Decision::UseAndFetch => state.credential.clone().map(Ok),
            Decision::Fail => state.latest.clone(),
            Decision::FetchAndWait | Decision::Wait => None,
        };
        let pending = Pending { plugin: self, ready, fetches: state.fetches };
        let starts_fetch = matches!(decision, Decision::UseAndFetch | Decision::FetchAndWait);
        state.is_fetching |= starts_fetch;
        drop(state);
        if starts_fetch {
            let plugin = Arc::clone(self);
            let fetch = prepare();
            let work = move || {
                let panicked = |panic| Err(credential_error(format!("panicked: {panic}")));
                plugin.finish(guard::call(|| fetch(&plugin)).unwrap_or_else(panicked));
            };
            if let Err(error) = thread::Builder::new().name("informer-auth".into()).spawn(work) {
                self.finish(Err(credential_error(format!("cannot start a thread: {error}"))));
            }
        }
        pending
    }

    /// Records that the server rejected `credential`, or the current one if `None`.
    pub(crate) fn rejected(&self, credential: Option<&Credential>) {
        let state = &mut *self.state.lock();
        if let Some(credential) = credential.or(state.credential.as_deref()) {
            state.refresh.rejected(credential.generation);
        }
    }

    fn finish(&self, result: Result<Credential, ConfigError>) {
        let mut state = self.state.lock();
        state.latest = Some(match result {
            Ok(mut credential) => {
                credential.generation = state.refresh.fetched(now(), credential.expires);
                Ok(Arc::clone(state.credential.insert(Arc::new(credential))))
            }
            Err(error) => {
                state.refresh.failed(now());
                Err(error.at(self))
            }
        });
        state.fetches += 1;
        state.is_fetching = false;
        drop(state);
        self.finished.notify();
    }
}

impl Pending<'_> {
    pub(crate) fn wait(self, deadline: Option<Instant>) -> Fetched {
        loop {
            let seen = self.plugin.finished.generation();
            if let Some(result) = self.result() {
                return result;
            }
            if !self.plugin.finished.wait_past(seen, deadline) {
                return Err(self.unfinished());
            }
        }
    }

    /// Waits for the fetch to finish, or fails when `timeout` completes.
    #[cfg(feature = "async")]
    pub(crate) async fn wait_async(self, timeout: impl Future) -> Fetched {
        use std::pin::pin;
        use std::task::Poll;

        let mut timeout = pin!(timeout);
        let mut result = pin!(async {
            loop {
                let seen = self.plugin.finished.generation();
                match self.result() {
                    Some(result) => return result,
                    None => self.plugin.finished.past(seen).await,
                }
            }
        });
        std::future::poll_fn(|cx| match result.as_mut().poll(cx) {
            Poll::Ready(result) => Poll::Ready(result),
            Poll::Pending => timeout.as_mut().poll(cx).map(|_| Err(self.unfinished())),
        })
        .await
    }

    fn result(&self) -> Option<Fetched> {
        self.ready.clone().or_else(|| {
            let state = self.plugin.state.lock();
            state.latest.clone().filter(|_| state.fetches > self.fetches)
        })
    }

    fn unfinished(&self) -> ConfigError {
        let stderr = match &self.plugin.source {
            PluginKind::Exec(exec) => exec.stderr_note(),
            PluginKind::Oidc(_) => String::new(),
        };
        credential_error(format!("has not finished yet{stderr}")).at(self.plugin)
    }
}

/// Waits, when it is dropped, for a fetch whose request timed out or was cancelled. The program may be about to exit.
#[derive(Debug)]
pub(crate) struct ExitGuard(Arc<Plugin>);

impl Drop for ExitGuard {
    fn drop(&mut self) {
        let seen = self.0.finished.generation();
        if self.0.state.lock().is_fetching {
            self.0.finished.wait_past(seen, Some(Instant::now() + EXIT_TIMEOUT));
        }
    }
}

impl Credential {
    pub(crate) fn new(token: Option<Secret>, certificate: Option<Arc<CertifiedKey>>, expires: Option<Time>) -> Self {
        Credential { token, certificate, expires, generation: 0 }
    }
}

/// The wall clock, counted from the Unix epoch like the expiry of a credential.
pub(crate) fn now() -> Time {
    Time::ZERO + SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

impl fmt::Display for Plugin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            PluginKind::Exec(exec) => write!(f, "exec plugin {:?}", exec.command),
            PluginKind::Oidc(_) => f.write_str("auth provider \"oidc\""),
        }
    }
}

informer_core::debug_is_display!(Plugin);

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credential").field("generation", &self.generation).finish_non_exhaustive()
    }
}
