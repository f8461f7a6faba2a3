//! The adapters' `ContextExt`.

/// Defines `ContextExt` beside the adapter's `Client`.
#[doc(hidden)]
#[macro_export]
macro_rules! __context_ext {
    () => {
        mod context_ext {
            use super::Client;
            use $crate::__private;
            use $crate::controller::Context;

            pub trait Sealed {}
            impl<T> Sealed for Context<T> {}

            /// The methods of [`Context`] that use this runtime's [`Client`]. The prelude includes it.
            pub trait ContextExt<T>: Sealed {
                /// Returns the factory's client, bound to this reconcile.
                ///
                /// On any thread or task, and also after the reconcile has returned, its writes count for
                /// [`read_own_writes`](crate::Controller::read_own_writes) and fail once the controller is aborted or has
                /// lost its Lease.
                fn client(&self) -> Client;

                /// Sets the client. Without one, every request of a context from [`Context::new`] fails.
                #[must_use]
                fn with_client(self, client: Client) -> Self;
            }

            impl<T> ContextExt<T> for Context<T> {
                fn client(&self) -> Client {
                    __private::context_client(self, |client: &mut Client| &mut client.settings)
                        .unwrap_or_else(Client::offline)
                }

                fn with_client(self, client: Client) -> Self {
                    __private::with_context_client(self, client)
                }
            }
        }
        pub use context_ext::ContextExt;
    };
}
