//! An operator whose only setting for TLS is the process default.

use informer_tokio::Operator;
use informer_webhook::{Webhooks, WithWebhooks};

#[tokio::main]
async fn main() -> std::process::ExitCode {
    rustls::crypto::aws_lc_rs::default_provider().install_default().expect("no provider is installed yet");
    Operator::new("post-quantum", "1").webhooks(Webhooks::new()).main().await
}
