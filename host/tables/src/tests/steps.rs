//! Steps, erasures, and what other programs see.

use serde_json::json;
use stead_common::{Address, Seq, Shard};
use stead_journal::Laggard;

use super::*;

#[tokio::test]
async fn of_two_steps_from_one_position_only_the_first_is_stored() {
    for test in TestDatabase::both() {
        let views = TestViews::create(&test.database, AUCTIONS).await;
        let (table, mut step) = (&views.tables[0], views.next_step(0).await);
        let address = Address::new("j", "é\0");
        let laggard = Laggard {
            shard: Shard(0),
            address,
            next: Seq(3),
            tries: 1,
            due_ms: 5,
            error: "why\0".into(),
        };
        step.laggards.push(laggard.clone());
        let writes = views.writes(0, &[("a", json!({"bids": [{"cents": 1}]}))]).await;
        views.store(0, step.clone(), &writes).await.unwrap();
        // As the retry of a laggard, which leaves the offset as it is.
        step.position.offset = 1;
        step.caught_up.push(laggard.address.clone());
        let again = views.writes(0, &[("a", json!({"bids": [{"cents": 1}]}))]).await;
        assert!(matches!(views.store(0, step, &again).await, Err(TableError::Moved)));
        assert_eq!(views.rows("SELECT count(*) FROM auctions_bids").await, "[1]");
        assert_eq!(test.database.laggards(table, &[Shard(0)], 9).await.unwrap(), [laggard]);
        assert_eq!(test.database.laggards(table, &[Shard(1)], 9).await.unwrap(), []);
        let offsets: Vec<u64> =
            test.database.positions(table).await.unwrap().iter().map(|it| it.offset).collect();
        assert_eq!(offsets, [2, 1]);
    }
}

#[tokio::test]
async fn child_tables_follow_their_fields() {
    for test in TestDatabase::both() {
        let views = TestViews::create(&test.database, AUCTIONS).await;
        views
            .put(
                0,
                &[
                    ("a", json!({"tags": ["x", "y", "z"], "bids": [{"cents": 1}, {"cents": 2}]})),
                    ("b", json!({"tags": ["k"]})),
                ],
            )
            .await;
        views.put(0, &[("a", json!({"tags": ["x", "w"], "bids": [{"cents": 3}]}))]).await;
        views.put(0, &[("a", json!({"tags": ["x", "w"], "bids": [{"cents": 3}]}))]).await;
        assert_eq!(
            views.rows("SELECT * FROM auctions_tags").await,
            r#"["a",0,"x"] ["a",1,"w"] ["b",0,"k"]"#
        );
        assert_eq!(
            views.rows("SELECT position, cents FROM auctions_bids").await,
            "[0,1] [1,2] [2,3] [3,3]"
        );
        let (stored, _) =
            test.database.rows(ReadKind::Own, &views.tables[0], &["a"]).await.unwrap();
        assert_eq!(stored["a"].message, encoded(&views.views[0].row, &json!({"tags": ["x", "w"]})));
        views.put(0, &[("a", Json::Null)]).await;
        views.put(0, &[("a", json!({"bids": [{"cents": 9}]}))]).await;
        assert_eq!(views.rows("SELECT position, cents FROM auctions_bids").await, "[0,9]");
        assert_eq!(views.rows("SELECT entity_id FROM auctions_tags").await, r#"["b"]"#);
    }
}

#[tokio::test]
async fn an_erasure_reaches_all_tables_and_fails_a_step_that_began_before() {
    const MARKER: &str = "xq7marker";
    for test in TestDatabase::both() {
        let views = TestViews::create(&test.database, AUCTIONS).await;
        let row = json!({"title": MARKER, "tags": [MARKER], "bids": [{"bidder": MARKER, "note": MARKER}]});
        views.put(0, &[("a", row.clone()), ("b", json!({"title": "stays"}))]).await;
        let (mut step, address) = (views.next_step(0).await, Address::new("j", "a"));
        let (shard, next, error) = (Shard(0), Seq(2), MARKER.into());
        step.laggards.push(Laggard { shard, address, next, tries: 1, due_ms: 5, error });
        views.store(0, step, &[]).await.unwrap();
        let (step, late) = (views.next_step(0).await, views.writes(0, &[("a", row)]).await);
        let address = Address::new("j", "a");
        assert_eq!(test.database.count_rows(&address).await.unwrap(), 1);
        test.database.erase(&address, Shard(0), |_| true).await.unwrap();
        assert!(matches!(views.store(0, step, &late).await, Err(TableError::Moved)));
        assert_eq!(test.database.overwrite_deleted().await.unwrap(), [""; 0]);
        let laggards = test.database.laggards(&views.tables[0], &[Shard(0)], 9).await.unwrap();
        let mut found = laggards[0].error.clone().into_bytes();
        for file in std::fs::read_dir(test.dir.path()).unwrap() {
            found.extend(std::fs::read(file.unwrap().path()).unwrap());
        }
        for name in test.name.iter().flat_map(|_| views.tables[0].names()) {
            found.extend(test.sql(&format!("SELECT * FROM {name}")).await.into_bytes());
        }
        let found = String::from_utf8_lossy(&found);
        assert!(found.contains("stays") && !found.contains(MARKER));
    }
}

#[tokio::test]
async fn other_programs_read_a_view_by_its_name_also_after_a_rebuild() {
    for test in TestDatabase::both() {
        let old = TestViews::create(&test.database, AUCTIONS).await;
        let title = "t".repeat(3_000);
        let row = json!({"title": title, "phase": "SOLD", "views": u64::MAX, "sizes": [4], "price": {"cents": 5}, "tags": ["x"],
            "ends": "1969-12-31T23:59:59.999999Z"});
        old.put(0, &[("a", row)]).await;
        test.database.publish(&old.views[0], &old.tables[0], |_| true).await.unwrap();
        let shown =
            "SELECT entity_id, length(title), phase, views, sizes, price_cents FROM auctions";
        assert_eq!(test.sql(shown).await, "a|3000|SOLD|18446744073709551615|[4]|5");
        assert_eq!(test.sql("SELECT * FROM auctions_tags").await, "a|0|x");
        let of_time = "SELECT entity_id FROM auctions WHERE ends = '1969-12-31T23:59:59.999999Z'";
        assert_eq!(test.sql(of_time).await, "a");

        let new = TestViews::describe(
            &test.database,
            &AUCTIONS.replace("uint64 views = 9;", "uint64 views = 9; bool new = 10;"),
            1,
        );
        test.database.create(&new.tables[0], Some(2)).await.unwrap();
        new.put(0, &[("b", json!({}))]).await;
        test.sql("CREATE VIEW own AS SELECT entity_id FROM auctions").await;
        test.database.publish(&new.views[0], &new.tables[0], |_| true).await.unwrap();
        test.database.drop_table(&old.tables[0]).await.unwrap();
        assert_eq!(test.sql("SELECT * FROM own").await, "b");
        // Nothing cascades.
        let dropped = test.database.drop_table(&new.tables[0]).await;
        assert_eq!(dropped.is_err(), test.name.is_some(), "{dropped:?}");
    }
}

#[tokio::test]
async fn a_row_that_no_index_entry_can_hold_is_refused_alone() {
    let test = TestDatabase::postgres(Server::shared().database());
    let views = TestViews::create(&test.database, AUCTIONS).await;
    let noise: String = (0..200u64)
        .map(|it| format!("{:016x}", xxhash_rust::xxh3::xxh3_64(&it.to_le_bytes())))
        .collect();
    let writes = views
        .writes(
            0,
            &[(&noise[..1_024], json!({"title": noise, "seller": noise})), (&noise, json!({}))],
        )
        .await;
    assert!(test.database.refusal(&views.tables[0], &writes[0]).await.unwrap().is_none());
    assert!(test.database.refusal(&views.tables[0], &writes[1]).await.unwrap().is_some());
    assert_eq!(views.rows("SELECT count(*) FROM auctions").await, "[0]");
}

#[tokio::test]
async fn a_query_database_belongs_to_one_store() {
    let url = Secret::new(Server::shared().database());
    QueryDatabase::postgres(&url, &[1; 16]).unwrap().tables().await.unwrap();
    let refused = QueryDatabase::postgres(&url, &[2; 16]).unwrap().tables().await.unwrap_err();
    assert!(refused.to_string().contains("the views of another store"), "{refused}");
    let name = url.expose().rsplit('/').next().unwrap();
    Server::shared().sql(name, "DELETE FROM stead_owner");
    QueryDatabase::postgres(&url, &[2; 16]).unwrap().tables().await.unwrap();
    QueryDatabase::postgres(&url, &[1; 16]).unwrap().tables().await.unwrap_err();
}

#[tokio::test]
async fn a_schema_gets_its_own_tables_although_a_later_one_of_the_search_path_has_some() {
    let url = Server::shared().database();
    QueryDatabase::postgres(&Secret::new(&url), &[1; 16]).unwrap().tables().await.unwrap();
    Server::shared().sql(url.rsplit('/').next().unwrap(), "CREATE SCHEMA shop");
    let url = Secret::new(format!("{url}?options=-csearch_path%3Dshop,public"));
    QueryDatabase::postgres(&url, &[2; 16]).unwrap().tables().await.unwrap();
}

#[tokio::test]
async fn one_of_racing_steps_is_stored_under_either_key_of_the_positions() {
    for test in TestDatabase::both() {
        let views = TestViews::create(&test.database, AUCTIONS).await;
        let table = &views.tables[0];
        for offset in 2..8 {
            let step = views.next_step(0).await;
            let both = tokio::join!(views.store(0, step.clone(), &[]), views.store(0, step, &[]));
            assert!(matches!(
                both,
                (Ok(()), Err(TableError::Moved)) | (Err(TableError::Moved), Ok(()))
            ));
            test.database.key_positions_by_step().await.unwrap();
            let all = test.database.positions(table).await.unwrap();
            assert_eq!(all.iter().map(|it| it.offset).collect::<Vec<_>>(), [offset, 1]);
            assert_eq!(
                test.database.positions_in(table, &[Shard(0), Shard(9)]).await.unwrap(),
                all[..1]
            );
        }
        let late = views.next_step(0).await;
        test.database.erase(&Address::new("j", "a"), Shard(0), |_| false).await.unwrap();
        assert!(matches!(views.store(0, late, &[]).await, Err(TableError::Moved)));
        let other = ViewTable { id: 1, ..table.clone() };
        test.database.create(&other, Some(3)).await.unwrap();
        assert_eq!(test.database.positions(&other).await.unwrap().len(), 3);
        let format = if test.name.is_some() { "2" } else { "1" };
        assert_eq!(test.sql("SELECT format FROM stead_owner").await, format);
    }
}

#[tokio::test]
async fn a_step_of_two_feeds_stores_nothing_if_one_has_moved() {
    for test in TestDatabase::both() {
        let views = TestViews::create(&test.database, AUCTIONS).await;
        let table = &views.tables[0];
        let read = test.database.positions(table).await.unwrap();
        views.put(0, &[]).await;
        let before = test.database.positions(table).await.unwrap();
        let step = |position| TableStep { position, laggards: Vec::new(), caught_up: Vec::new() };
        let steps: Vec<_> = read.into_iter().map(step).collect();
        let writes = views.writes(0, &[("a", json!({"title": "x"}))]).await;
        let stored = test.database.store(table, &steps, &[&writes[0]]).await;
        assert!(matches!(stored, Err(TableError::Moved)), "{stored:?}");
        assert_eq!(test.database.positions(table).await.unwrap(), before);
        assert_eq!(views.rows("SELECT count(*) FROM auctions").await, "[0]");
    }
}

#[tokio::test]
async fn a_step_can_delete_rows_and_words_and_insert_the_same_again() {
    for test in TestDatabase::both() {
        let views = TestViews::create(&test.database, AUCTIONS).await;
        let table = &views.tables[0];
        let kind = &views.views[0].row;
        let row = json!({"title": "red lamp", "tags": ["x"], "bids": [{"note": "first"}]});
        views.put(0, &[("a", row.clone())]).await;
        let (stored, _) = test.database.rows(ReadKind::Own, table, &["a"]).await.unwrap();
        let new = NewViewRow::of(&table.layout, kind, encoded(kind, &row).into(), &mut Vec::new());
        let reset =
            RowWrite::new("a".into(), (&table.layout, kind), stored.get("a"), (Some(new), true));
        views.store(0, views.next_step(0).await, &[reset.unwrap()]).await.unwrap();
        for rows in [
            "auctions WHERE matches(title, 'lamp')",
            "auctions_bids WHERE matches(note, 'first')",
            "auctions_tags",
        ] {
            assert_eq!(views.rows(&format!("SELECT count(*) FROM {rows}")).await, "[1]", "{rows}");
        }
    }
}
