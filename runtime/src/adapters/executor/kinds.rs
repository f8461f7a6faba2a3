//! The task of `follow_kinds`.

use super::shared::AsyncFactory;
use crate::base::error::Error;
use crate::base::sync::Arc;
use crate::client::api::Discovery;
use crate::informers::kinds::{Follower, FollowerStep};
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

impl AsyncFactory {
    /// Runs `follower` to its end.
    pub async fn follow_kinds<T: Send + Sync + 'static, F: Future<Output = Result<Discovery, Error>>>(
        self: Arc<Self>,
        mut follower: Follower<T>,
        discover: impl Fn() -> F,
    ) {
        loop {
            let seen = self.core.changed().generation();
            match follower.step(&self.core) {
                FollowerStep::Discover => {
                    let result = self.unless_stopped(discover()).await;
                    follower.discovered(&self.core, result);
                }
                FollowerStep::Wait(delay) => {
                    self.executor.timeout_at(self.executor.deadline(delay), self.core.changed().past(seen)).await;
                }
                FollowerStep::End => return,
            }
        }
    }

    async fn unless_stopped<R>(&self, call: impl Future<Output = Result<R, Error>>) -> Result<R, Error> {
        let mut call = pin!(call);
        let mut stopped = pin!(async {
            loop {
                let seen = self.core.changed().generation();
                if self.core.is_stopping() {
                    return Err(Error::Stopped);
                }
                self.core.changed().past(seen).await;
            }
        });
        poll_fn(|cx| match call.as_mut().poll(cx) {
            Poll::Pending => stopped.as_mut().poll(cx),
            Poll::Ready(result) => Poll::Ready(result),
        })
        .await
    }
}
