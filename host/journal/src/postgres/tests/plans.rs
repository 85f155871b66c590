//! Plans that the server has made for other tables than it finds later.

use super::functions::{cancel, effect, step, timer};
use super::*;
use crate::postgres::batch::PgBatch;
use crate::postgres::reconcile::find;
use crate::store::{
    AtomicStore, EntityFilter, FeedRead, Receipt, RetentionStore, RowChange, ShardChange,
    UsageStore, ViewStore, WorkflowFilter, WorkflowState, WorkflowStore,
};
use stead_common::testing::PATIENCE;

/// More than any statement of the test needs, and less than any index of the grown tables has.
const PAGES_MAX: u32 = 150;
const GROWN_ROWS: u32 = 4_000;
const LOGGED_PLANS: [&str; 7] = [
    "fsync=off",
    "autovacuum=off",
    "shared_preload_libraries=auto_explain",
    "auto_explain.log_min_duration=0",
    "auto_explain.log_analyze=on",
    "auto_explain.log_buffers=on",
    "auto_explain.log_timing=off",
];

/// Adds rows of other entities to each table. They share all that they can with the rows of the
/// test: shard, journal, view, field and group. Long ids make the indexes large.
fn fill(from: u32, to: u32) -> String {
    let rows = format!(
        "FROM generate_series({from}, {to}) n, \
         LATERAL (SELECT convert_to('A' || n || repeat('-', 400), 'UTF8') AS id) i"
    );
    [
        "journal SELECT 0, 'carts', id, 1, -n, 1, 0, '', ''",
        "entity SELECT 'carts', id, 0",
        "snapshot SELECT 0, 'carts', id, 1, '', ''",
        "receipt SELECT 0, 'carts', id, 'k', '', repeat('-', 400)::bytea, 4000000000000 + n",
        "period_receipt SELECT 0, n, n, n, n, 1, 0, n % 4, 'carts', id, 'k', '', ''",
        "outbox SELECT 0, '\\xff'::bytea || id, 'carts', id, '', 0, 0, '', FALSE",
        "timer SELECT 0, 'carts', id, 't', 4000000000000, NULL, '', '', '', 0, ''",
        "retention SELECT 0, 'carts', id, 3, 5, 4000000000000, 0, '', 0, ''",
        "forgotten SELECT 0, 'carts', id, 1",
        "workflow SELECT 'carts', id, 1, 9 + n % 2, n, 'other', '\\xff'::bytea || id, ''",
        "pending SELECT '\\xff'::bytea || id, 'carts', id, 0, -n, ''",
        "atomic_change SELECT 'carts', id, 1, 1, '\\xff'::bytea || id",
        "consumed SELECT id, 0, 1",
        "progress SELECT id, 0, 1",
        "laggard SELECT 'g', 0, 'carts', id, 1, 0, 0, '', FALSE",
        "view_row SELECT 'v', id, '', ''",
        "view_value SELECT 'v', id, 'first', '\\xff'::bytea || id",
        "view_value SELECT 'v', id, 'second', id",
    ]
    .map(|insert| format!("INSERT INTO {insert} {rows};"))
    .concat()
}

/// Runs each statement that is about one entity or one page.
async fn use_store(opened: &Opened, round: u64) {
    let (store, id) = (&opened.store, format!("entity {round}"));
    let receipt = Receipt {
        key: "k".into(),
        request_hash: [1; 32],
        reply: Bytes::new(),
        expires_at_ms: 1 << 50,
        ..Receipt::default()
    };
    let plain = conformance::write(&id, 0, 0);
    let (address, fence) = (plain.address.clone(), plain.fence);
    let snapshot = Some(conformance::event("state"));
    let new_effect = effect(round + 1);
    let mut connection = store.0.lanes[0].lock().await.take().await.unwrap();
    let writes = [
        EntityWrite { receipt: Some(receipt), ..plain.clone() },
        EntityWrite { effects: vec![new_effect.clone()], ..plain.clone() },
        EntityWrite { timers: vec![timer("t", 1), timer("u", 1)], ..plain.clone() },
        EntityWrite { snapshot: snapshot.clone(), ..conformance::write(&id, 0, 2) },
        EntityWrite { snapshot, forget_before: Some(Seq(2)), ..conformance::write(&id, 2, 1) },
        EntityWrite { timers: vec![cancel("u")], ..conformance::write(&id, 3, 0) },
    ];
    for write in writes.chunks(1) {
        let batch = PgBatch::new(write, &[], false).unwrap();
        find(&mut connection, fence, &batch.parts[0].evidence).await.unwrap();
        store.0.lanes[0].lock().await.put_back(connection);
        assert_eq!(store.commit(write, &[]).await.unwrap(), []);
        connection = store.0.lanes[0].lock().await.take().await.unwrap();
    }
    store.0.lanes[0].lock().await.put_back(connection);
    let change = async |change| store.commit(&[], &[ShardWrite { fence, change }]).await.unwrap();
    let view_change =
        |row| ShardChange::ViewRows(vec![RowChange { view: "v".into(), key: id.clone(), row }]);
    change(view_change(Some(conformance::event("row")))).await;

    store.load(&address, None).await.unwrap();
    assert_eq!(store.activation(&address, 10).await.unwrap().newest_events.len(), 1);
    store.0.known_entities.read(fence, 10).await.unwrap();
    store.receipt_keys(&address, 10).await.unwrap();
    store.events(&address, Seq(1), 10, 1_000).await.unwrap();
    assert!(store.receipt(&address, ["other", "k"], 0).await.unwrap().is_some());
    let journal = Some(address.journal.clone());
    let filter = EntityFilter {
        journal,
        id_prefix: "entity".into(),
        deleted: Default::default(),
        after: None,
        limit: 2,
    };
    store.entities(&filter).await.unwrap();
    store.count_entities(&address.journal, 2).await.unwrap();
    store.feed(Shard(0), 1, 2, 1_000).await.unwrap();
    let reads = [FeedRead { shard: Shard(0), from_offset: 1, limit: 2 }];
    for journal in ["carts", "rare"] {
        store.journal_pages(&journal.into(), &reads, 1_000).await.unwrap();
    }
    store.first_events(std::slice::from_ref(&address), 10, 1_000).await.unwrap();
    store.writers(Shard(0), 1, 100, 2).await.unwrap();
    store.ends_of(&[Shard(0)]).await.unwrap();
    store.group_positions("g").await.unwrap();
    store.outbox(&[Shard(0)], None, 1).await.unwrap();
    store.count_outbox(2).await.unwrap();
    store.count_timers(2).await.unwrap();
    store.count_dead_letters(2).await.unwrap();
    store.dead_letters(None, 2).await.unwrap();
    assert!(store.effect(new_effect.id).await.unwrap().is_some());
    store.timers(&[Shard(0)], 10, 2).await.unwrap();
    assert!(store.timer_due_by(&address, 10).await.unwrap().is_some());
    assert!(store.timer(&address, "t").await.unwrap().is_some());
    assert!(store.view_row("v", &id).await.unwrap().is_some());
    store.due_tasks(&[Shard(0)], u64::MAX, 2).await.unwrap();
    store.first_tasks(std::slice::from_ref(&address), 2).await.unwrap();
    store.list_view("v", None, 2).await.unwrap();
    store.views(None, 2).await.unwrap();
    store.delete_view("other").await.unwrap();

    let flow =
        conformance::workflows::listed(&format!("flow {round}"), WorkflowState::Running, 0, "pay");
    store.commit(std::slice::from_ref(&flow), &[]).await.unwrap();
    assert!(store.workflow(&flow.address).await.unwrap().is_some());
    store.workflows_from(&flow.address, 2).await.unwrap();
    store.worst_workflow(new_effect.id).await.unwrap();
    for state in [WorkflowState::Running, WorkflowState::Paused] {
        let all = WorkflowFilter::new(address.journal.clone(), state, 2);
        let at_step = WorkflowFilter { step: "pay".into(), ..all.clone() };
        let old = WorkflowFilter { before: Some((1, "".into())), ..all.clone() };
        for filter in [all, at_step, old] {
            store.workflows(&filter).await.unwrap();
        }
        store.count_workflows(&address.journal, state, 2).await.unwrap();
    }
    store.commit(&[EntityWrite { workflow: None, ends_timers: true, ..flow }], &[]).await.unwrap();

    use_atomic_command(store, round).await;
    change(view_change(None)).await;
    change(ShardChange::EffectRetry(new_effect.id)).await;
    change(ShardChange::EffectDone(vec![new_effect.id])).await;
    let (name, error) = ("t".into(), "".into());
    let later = address.clone();
    change(ShardChange::TimerLater {
        address: later,
        name,
        token: [1; 16].into(),
        due_ms: 5,
        tries: 1,
        error,
    })
    .await;
    let ShardChange::Checkpoint(mut moved) = step(fence, round, round + 1).change else { panic!() };
    moved.caught_up.push(address);
    change(ShardChange::Checkpoint(moved)).await;
    // The deletion of forgotten events comes last of what runs in the background.
    let forgotten = format!(
        "SELECT count(*) FROM journal WHERE shard_id = 0 AND journal = 'carts' \
        AND id = '{id}' AND seq BETWEEN 1 AND 1 GROUP BY seq ORDER BY seq"
    );
    let mut connection = store.connection().await.unwrap();
    let deadline = clock::now() + PATIENCE;
    while connection.fetch_optional(sqlx::AssertSqlSafe(&*forgotten)).await.unwrap().is_some() {
        assert!(clock::now() < deadline, "nobody deleted the event");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn use_atomic_command(store: &PgStore, round: u64) {
    let [own, other] =
        ["home", "other"].map(|it| conformance::write(&format!("{it} {round}"), 0, 1));
    let (command, address, fence) =
        (conformance::atomic::id(round), other.address.clone(), own.fence);
    conformance::atomic::run(store, round, own, &[other]).await;
    store.atomic_outcome(command, &address, fence).await.unwrap();
    store.pending_writes(&[fence]).await.unwrap();
    store.ends_with_pending(&[fence.shard]).await.unwrap();
    store.atomic_changes((&address, Seq::ZERO), 2).await.unwrap();
    store.changes_of(&[command]).await.unwrap();
}

/// The most pages that a step of a logged plan has read.
fn pages(plan: &str) -> u32 {
    let of_line = |line: &str| -> u32 {
        let counts = line.split([' ', ',']).filter_map(|word| word.split_once('='));
        let read = counts.filter(|(kind, _)| ["hit", "read"].contains(kind));
        read.map(|(_, count)| count.parse::<u32>().unwrap()).sum()
    };
    plan.lines().filter(|line| line.contains("Buffers: ")).map(of_line).max().unwrap_or(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_statement_reads_a_table_that_was_small_when_it_was_planned() {
    let server = Server::start(&LOGGED_PLANS);
    let mut wasteful = Vec::new();
    for analysed_rows in [None, Some(0), Some(1), Some(3), Some(40)] {
        let opened = open_at(server.database(), 1).await;
        let database = opened.url.expose().rsplit_once('/').unwrap().1;
        if let Some(rows) = analysed_rows {
            server.sql(database, &fill(1, rows));
            server.sql(database, "VACUUM ANALYZE");
        }
        use_store(&opened, 0).await;
        server.sql(database, &fill(100, GROWN_ROWS));
        let before = server.log().len();
        use_store(&opened, 1).await;
        let log = server.log();
        let plans: Vec<&str> = log[before..].split("LOG:  duration").collect();
        assert!(plans.iter().filter(|plan| pages(plan) > 0).count() > 30, "{}", &log[before..]);
        let large = plans.into_iter().filter(|plan| pages(plan) > PAGES_MAX);
        wasteful.extend(large.map(|plan| format!("analysed with {analysed_rows:?} rows{plan}")));
    }
    assert!(wasteful.is_empty(), "{}", wasteful.join("\n"));
}

#[tokio::test]
async fn a_step_and_its_readers_pass_none_of_the_positions_that_a_snapshot_keeps() {
    const STEPS: u64 = 40_000;
    let server = Server::start(&LOGGED_PLANS);
    let opened = open_at(server.database(), 1).await;
    let (store, fence) = (&opened.store, Fence { shard: Shard(0), epoch: EPOCH });
    store.commit(&[], &[step(fence, 0, STEPS)]).await.unwrap();
    let _dump = opened.begin("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1").await;
    // These are the versions that so many steps would have left.
    opened
        .sql("INSERT INTO progress SELECT grp, 0, generate_series(1, off - 1) FROM progress")
        .await;
    opened.sql("DELETE FROM progress WHERE off < (SELECT max(off) FROM progress)").await;
    opened.sql("VACUUM ANALYZE progress").await;
    let before = server.log().len();
    assert_eq!(store.commit(&[], &[step(fence, STEPS, STEPS + 1)]).await.unwrap(), []);
    assert_eq!(store.group_positions("g").await.unwrap()[0].offset, STEPS + 1);
    assert_eq!(store.groups(None, 2).await.unwrap(), ["g"]);
    let log = server.log();
    assert!((1..PAGES_MAX).contains(&pages(&log[before..])), "{}", &log[before..]);
}

#[tokio::test]
async fn atomic_commands_pass_none_of_the_pending_writes_that_a_long_transaction_keeps() {
    let server = Server::start(&LOGGED_PLANS);
    let opened = open_at(server.database(), 1).await;
    let _long = opened.begin("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT txid_current()").await;
    // These are the rows that so many commands of one participant would have left.
    opened.sql("INSERT INTO pending SELECT int8send(n), 'carts', 'other 1', 0, txid_current(), repeat('-', 400)::bytea \
        FROM generate_series(1, 20000) n").await;
    opened.sql("DELETE FROM pending").await;
    opened.sql("VACUUM ANALYZE pending").await;
    let many = (0..crate::limits::PENDING_FLOOR_EVERY_ROWS)
        .map(|n| conformance::write(&n.to_string(), 0, 1));
    conformance::atomic::run(
        &opened.store,
        0,
        conformance::write("a", 0, 1),
        &many.collect::<Vec<_>>(),
    )
    .await;
    let deadline = clock::now() + PATIENCE;
    while opened.number("SELECT round FROM pending_floor").await == 0 {
        assert!(clock::now() < deadline, "nobody raised the floor");
    }
    let before = server.log().len();
    use_atomic_command(&opened.store, 1).await;
    let log = server.log();
    assert!((1..PAGES_MAX).contains(&pages(&log[before..])), "{}", &log[before..]);
}

#[tokio::test]
async fn a_look_for_tasks_reads_about_what_it_takes_wherever_the_backlog_is() {
    const LIMIT: usize = 2_048;
    let server = Server::start(&LOGGED_PLANS);
    let opened = open_at(server.database(), 1_024).await;
    let shards: Vec<_> = (0..1_024).map(Shard).collect();
    // Expiries and purges in all shards, and earlier purges in one.
    opened.sql("INSERT INTO retention SELECT n % 1024 * (n > 3000)::int, 'carts', convert_to(n::text, 'UTF8'), \
        CASE WHEN n <= 3000 OR n / 1024 % 2 = 0 THEN 3 ELSE 1 END, 0, n, 0, '', 0, '' FROM generate_series(1, 40000) n").await;
    for (until_ms, read) in [(3_000, 3_000), (u64::MAX, 2 * LIMIT)] {
        let before = server.log().len();
        assert_eq!(opened.store.due_tasks(&shards, until_ms, LIMIT).await.unwrap().len(), LIMIT);
        let log = server.log();
        let sorted =
            log[before..].lines().filter(|line| line.contains("Sort  (")).filter_map(|line| {
                line.split_once("actual rows=")?.1.split([' ', '.']).next()?.parse::<usize>().ok()
            });
        assert_eq!(sorted.max(), Some(read), "{}", &log[before..]);
    }
}

#[tokio::test]
async fn the_look_for_losses_does_not_compare_every_shard_with_every_other() {
    const SHARDS: u32 = 1_024;
    let server = Server::start(&LOGGED_PLANS);
    let opened = open_at(server.database(), SHARDS).await;
    for shard in (0..SHARDS).map(Shard) {
        opened.owned_shards.set_stored_end(shard, 1);
    }
    let before = server.log().len();
    opened.store.0.look_for_losses().await.unwrap();
    let log = server.log();
    let plans = &log[before..];
    let removed =
        plans.lines().filter_map(|line| line.split_once("Filter: ")?.1.parse::<u32>().ok());
    assert_eq!(removed.max(), Some(SHARDS), "{plans}");
}

#[tokio::test]
async fn a_commit_does_not_go_through_its_batch_for_each_shard_that_was_analysed_without_owner() {
    const WRITES: u32 = 100;
    let server = Server::start(&LOGGED_PLANS);
    let opened = open_at(server.database(), 1_024).await;
    opened.sql("UPDATE shard SET owner = NULL, owner_inc = NULL").await;
    opened.sql("VACUUM FULL ANALYZE shard").await;
    opened.sql("UPDATE shard SET owner = 'me', owner_inc = 1").await;
    let shards = (0..WRITES).map(|number| number * opened.store.lanes() as u32);
    let writes: Vec<_> =
        shards.map(|shard| write_to(&opened.owned_shards, shard, EPOCH, 0, 1)).collect();
    let steps: Vec<_> = writes.iter().map(|write| step(write.fence, 0, 1)).collect();
    let before = server.log().len();
    assert_eq!(opened.store.commit(&writes, &steps).await.unwrap(), []);
    let log = server.log();
    let plans = &log[before..];
    let work = |line: &str| -> Option<u32> {
        let (_, count) =
            line.split_once(" loops=").or(line.split_once("Removed by Join Filter: "))?;
        count.trim_end_matches(')').parse().ok()
    };
    assert_eq!(plans.lines().filter_map(work).max(), Some(WRITES), "{plans}");
}

#[tokio::test]
async fn the_usage_of_small_shards_takes_few_statements_and_counts_each_once() {
    const SHARDS: u32 = 200;
    let server = Server::start(&LOGGED_PLANS);
    let opened = open_at(server.database(), SHARDS).await;
    opened
        .sql(
            "INSERT INTO journal SELECT shard_id, 'carts', 'a', 1, 1, 1, 0, 't', 'data' FROM shard",
        )
        .await;
    let usage = opened.store.usage().await.unwrap();
    assert_eq!(
        usage.journals.values().map(|it| it.event_bytes).sum::<u64>(),
        5 * u64::from(SHARDS)
    );
    let statements = server.log().matches("octet_length(call)").count();
    assert!((1..SHARDS as usize / 4).contains(&statements), "{statements}");
}
