//! Actions that do several things at once, and read responses as streams.

use crate::node::actions::tasks::check;

#[tokio::test]
async fn in_typescript() {
    check("fan-out-ts").await;
}
