//! [`Controller`]: reconciles enqueued keys in worker tasks.

informer_runtime::async_controller!();

/// Gives a controller the defaults of `informer-kube`.
pub fn for_kube<T: Object>(controller: Controller<T>) -> Controller<T> {
    Controller { builder: informer_runtime::__private::for_kube(controller.builder), ..controller }
}
