//! [`Operator`]: the controllers and the `main` of an operator.

informer_runtime::operator!(async);
