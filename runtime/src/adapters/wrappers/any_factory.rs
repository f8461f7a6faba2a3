//! Lets the test kit drive an adapter's `Factory`.
//!
//! This follows the feature `operator` of this crate, and not that of the adapter: the test kit depends on no adapter,
//! and must also work for a program that has only informers.

#[cfg(feature = "operator")]
#[doc(hidden)]
#[macro_export]
macro_rules! __any_factory {
    () => {
        impl $crate::operators::testing::AnyFactory for Factory {
            fn connect(config: $crate::Config) -> Result<Self, Error> {
                Client::connect(config).map(Factory::new)
            }

            fn start_informers(&self) {
                self.start();
            }

            fn core(&self) -> &$crate::informers::factory::FactoryCore {
                &self.inner.core
            }
        }
    };
}

#[cfg(not(feature = "operator"))]
#[doc(hidden)]
#[macro_export]
macro_rules! __any_factory {
    () => {};
}
