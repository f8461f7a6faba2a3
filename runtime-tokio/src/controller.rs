//! [`Controller`]: reconciles enqueued keys in worker tasks.

informer_runtime::async_controller! {
    /// ```
    /// use informer_tokio::{Context, DynamicObject, Key, Lister, Obj, Object, Outcome, ReconcileError};
    /// use std::time::Duration;
    ///
    /// /// In production: `controller.start(reconcile)`.
    /// async fn reconcile(key: Key, cx: Context<DynamicObject>) -> Result<Outcome, ReconcileError> {
    ///     let Some(widget) = cx.get(&key) else { return Ok(Outcome::done()) };
    ///     if !widget.json().contains("\"size\"") {
    ///         return Err(ReconcileError::give_up("spec.size is missing"));
    ///     }
    ///     Ok(Outcome::requeue_after(Duration::from_secs(60)))
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let widgets = informer_tokio::Resource::namespaced("example.com", "v1", "widgets", "Widget");
    /// let json = br#"{"metadata": {"namespace": "web", "name": "shop", "uid": "u", "resourceVersion": "1"}, "spec": {}}"#;
    /// let widget = Obj::of(DynamicObject::decode(json, &widgets)?).ok_or("no name")?;
    /// let (shop, gone) = (Key::new("web", "shop"), Key::new("web", "gone"));
    ///
    /// let cx = Context::new(Lister::of([widget]));
    /// assert!(reconcile(shop, cx.clone()).await.unwrap_err().gives_up());
    /// assert_eq!(reconcile(gone, cx.with_attempt(3)).await, Ok(Outcome::done()));
    /// # Ok(())
    /// # }
    /// ```
}

/// Gives a controller the defaults of `informer-kube`.
pub fn for_kube<T: Object>(controller: Controller<T>) -> Controller<T> {
    Controller { builder: informer_runtime::__private::for_kube(controller.builder), ..controller }
}
