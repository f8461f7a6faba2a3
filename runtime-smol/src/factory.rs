//! [`Factory`]: creates, starts and stops the informers of one client.

use crate::time::{global_spawner, spawner_on};

informer_runtime::async_factory! {
    /// # Testing a controller without a server
    ///
    /// ```
    /// use informer_smol::objects::Version;
    /// use informer_smol::sources::FedSpec;
    /// use informer_smol::{Controller, DynamicObject, Factory, Obj, Object, Outcome, Resource};
    ///
    /// let factory = Factory::offline();
    /// let resource: Resource = "pods".parse()?;
    /// let (pods, feeder) = factory.fed(FedSpec::<DynamicObject>::of(resource.clone()))?;
    /// let (sender, reconciled) = std::sync::mpsc::channel();
    /// Controller::new(pods).start(move |key, _cx| {
    ///     let sent = sender.send(key.to_string());
    ///     async move { Ok(sent.map(|()| Outcome::done())?) }
    /// });
    /// factory.start();
    ///
    /// let json = br#"{"metadata": {"namespace": "web", "name": "a", "uid": "u", "resourceVersion": "1"}}"#;
    /// feeder.list(Obj::of(DynamicObject::decode(json, &resource)?), Version::new("1"))?;
    /// assert_eq!(reconciled.recv()?, "web/a");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
}

impl Factory {
    /// Starts the informers requested since the last call, without waiting. The first call also starts the handlers and
    /// controllers added so far, and chooses the executor for all of the factory's tasks.
    ///
    /// With the `async-std` feature, a call from an async-std task or `async_std::task::block_on` chooses async-std.
    /// Any other call chooses smol's global executor.
    ///
    /// See the example on [`Factory`].
    pub fn start(&self) {
        self.inner.start(&global_spawner());
    }

    /// Like [`start`](Self::start), but chooses your own executor, which you must keep running. If the factory has been
    /// started before, it stays on its first executor.
    pub fn start_on(&self, executor: &Arc<smol::Executor<'static>>) {
        self.inner.start(&spawner_on(executor));
    }
}
