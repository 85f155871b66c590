//! Spawns tasks that share their compiled code.
//!
//! `tokio::spawn` compiles some 250 functions for each type of future. A boxed future costs one allocation instead, so
//! only tasks that every command may need call tokio directly.

use std::pin::Pin;

use tokio::task::JoinHandle;

/// As `tokio::spawn`.
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    let boxed: Pin<Box<dyn Future<Output = T> + Send>> = Box::pin(task);
    tokio::spawn(boxed)
}
