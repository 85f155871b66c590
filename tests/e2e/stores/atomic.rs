//! Atomic commands, on a single node and across two nodes. `faults::atomic` has nodes that die.

mod isolation;
mod operations;
mod outcomes;
pub mod site;

use stead_tests::releases::stores::StoreKind;

use site::Site;

/// The parts share their nodes, which cost more than they do.
async fn commands_are_atomic(kind: StoreKind, nodes: usize) {
    let site = Site::start(kind, nodes).await;
    outcomes::a_failure_names_its_entity_and_stores_nothing(&site).await;
    outcomes::participants_do_what_commands_do(&site).await;
    outcomes::every_caller_gets_all_of_it_once(&site).await;
    outcomes::events_name_the_changes_that_belong_together(&site).await;
    isolation::holds(&site).await;
    operations::deletions_and_erasures_wait_for_the_command(&site).await;
    operations::a_deploy_leaves_commands_whole(&site).await;
}

#[tokio::test]
async fn commands_are_atomic_on_sqlite() {
    commands_are_atomic(StoreKind::Sqlite, 1).await;
}

#[tokio::test]
async fn commands_are_atomic_across_nodes() {
    commands_are_atomic(StoreKind::Postgres, 2).await;
}
