//! Lets the explorer of `informer-testkit` run the adapters' `Manager`.

/// Implements `AnyManager` for the `Manager` of the enclosing module.
#[macro_export]
macro_rules! manager_exploration {
    (@spawn async $host:ident, $manager:ident, $on_exit:ident) => {
        $host.inner.spawn(None, || false, async move { $on_exit($manager.run().await) })
    };
    (@spawn $host:ident, $manager:ident, $on_exit:ident) => {
        $host.inner.spawn("informer-manager", None, move || $on_exit($manager.run()))
    };
    ($($async:ident)?) => {
        #[doc(hidden)]
        impl $crate::__private::AnyManager for Manager {
            type Client = Client;
            type Factory = Factory;

            fn client_of(factory: &Factory) -> Client {
                factory.client().clone()
            }

            fn parts(&mut self) -> (&mut ManagerCore, &Factory) {
                (&mut self.core, &self.factory)
            }

            fn run_on(self, host: &Factory, on_exit: $crate::__private::OnExit) {
                $crate::manager_exploration!(@spawn $($async)? host, self, on_exit);
            }
        }
    };
}
