//! [`Factory`]: creates, starts and stops the informers of one client.

informer_runtime::async_factory! {
    /// # Testing a controller without a server
    ///
    /// ```
    /// use informer_tokio::sources::{Change, FedSpec};
    /// use informer_tokio::{Controller, DynamicObject, Factory, Obj, Object, Outcome};
    /// use informer_tokio::objects::Version;
    /// use informer_tokio::triggers::generation_changed;
    /// use informer_tokio::Resource;
    /// use std::time::Duration;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let factory = Factory::offline();
    /// let resource = Resource::namespaced("apps", "v1", "deployments", "Deployment");
    /// let deployment = |version: u32, replicas: u32| {
    ///     let json = format!(
    ///         r#"{{"metadata": {{"namespace": "web", "name": "shop", "uid": "u", "resourceVersion": "{version}",
    ///             "generation": {version}}}, "spec": {{"replicas": {replicas}}}}}"#
    ///     );
    ///     Obj::of(DynamicObject::decode(json.as_bytes(), &resource).unwrap()).unwrap()
    /// };
    ///
    /// // In production, this is `factory.informer_of(resource)`.
    /// let (deployments, feeder) = factory.fed(FedSpec::<DynamicObject>::of(resource.clone()))?;
    /// let (scaled, mut reconciled) = tokio::sync::mpsc::unbounded_channel();
    /// let running = Controller::new(deployments).when(generation_changed()).start(move |key, cx| {
    ///     let replicas = cx.get(&key).map(|deployment| deployment.json().contains("\"replicas\": 3"));
    ///     let sent = scaled.send((key.to_string(), replicas));
    ///     async move { Ok(sent.map(|()| Outcome::done())?) }
    /// });
    /// factory.start();
    ///
    /// feeder.list([deployment(1, 2)], Version::new("1"))?;
    /// assert_eq!(reconciled.recv().await, Some(("web/shop".to_string(), Some(false))));
    /// feeder.apply(Change::Applied(deployment(2, 3)))?;
    /// assert_eq!(reconciled.recv().await, Some(("web/shop".to_string(), Some(true))));
    /// feeder.apply(Change::Deleted(deployment(3, 3)))?;
    /// assert_eq!(reconciled.recv().await, Some(("web/shop".to_string(), None)));
    /// factory.stop(Duration::from_secs(5)).await?;
    /// # drop(running);
    /// # Ok(())
    /// # }
    /// ```
}

impl Factory {
    /// Starts the informers requested since the last call, without waiting. The first call also starts the handlers and
    /// controllers added so far, and all of the factory's tasks run on that call's runtime.
    ///
    /// See the example on [`Factory`].
    ///
    /// # Panics
    ///
    /// If the first call is outside a tokio runtime, or in one built without `enable_time` or `enable_all`; nothing is
    /// started in that case. Without `enable_io`, informers start but every request fails.
    #[track_caller]
    pub fn start(&self) {
        if self.inner.start_again() {
            return;
        }
        let Some(spawner) = self.inner.executor.spawner() else {
            panic!(
                "Factory::start was called outside a tokio runtime: call it from async code, or under Runtime::enter"
            )
        };
        // Creating a timer is the only way to check for a time driver. tokio's panic message explains the fix.
        drop(tokio::time::sleep(std::time::Duration::ZERO));
        self.inner.start(&spawner);
    }
}
