//! Tables that begin with the rows of others.

use serde_json::json;
use stead_common::{Address, Shard};

use super::*;
use crate::TableState;

#[tokio::test]
async fn a_copy_has_the_rows_and_positions_of_one_moment_with_its_own_columns() {
    let [sqlite, postgres] = TestDatabase::both();
    let other = TestDatabase::sqlite();
    for (from, to, id) in [(&sqlite, &postgres, 1), (&postgres, &other, 3)] {
        let old = TestViews::create(
            &from.database,
            &AUCTIONS.replace("matches(title,", "starts_with(title,"),
        )
        .await;
        let names: Vec<String> = (0..1_500).map(|number| format!("n{number}")).collect();
        let row = json!({"title": "old kettle", "tags": ["x"], "bids": [{"note": "first"}, {"note": "second"}]});
        old.put(0, &names.iter().map(|id| (id.as_str(), row.clone())).collect::<Vec<_>>()).await;
        let positions = from.database.positions(&old.tables[0]).await.unwrap();

        let new = TestViews::describe(&to.database, AUCTIONS, id);
        to.database.create(&new.tables[0], None).await.unwrap();
        let source = async |pages: tokio::sync::mpsc::Sender<_>| {
            let (sender, mut read) = tokio::sync::mpsc::channel(1);
            let pass_on = async {
                while let Some(page) = read.recv().await {
                    old.put(0, &[("n999", json!({"bids": [{"note": "later"}]}))]).await;
                    pages.send(page).await.unwrap();
                }
            };
            tokio::join!(from.database.export(&old.tables[0], sender), pass_on).0
        };
        to.database.fill(&new.tables[0], (&new.views[0].row, 0), source).await.unwrap();
        assert_eq!(to.database.positions(&new.tables[0]).await.unwrap(), positions);
        assert_eq!(
            new.rows("SELECT count(*) FROM auctions WHERE matches(title, 'kettle')").await,
            "[1500]"
        );
        assert_eq!(
            new.rows("SELECT note, count(*) FROM auctions_bids GROUP BY note").await,
            r#"["first",1500] ["second",1500]"#
        );
        assert_eq!(new.rows("SELECT count(*) FROM auctions_tags").await, "[1500]");
        new.put(0, &[("n0", json!({"bids": [{"note": "third"}]}))]).await;
        assert_eq!(
            new.rows("SELECT position FROM auctions_bids WHERE matches(note, 'third')").await,
            "[2]"
        );
    }
}

#[tokio::test]
async fn an_erasure_waits_for_a_copy_or_has_it_begin_again() {
    for test in TestDatabase::both() {
        let (database, address) = (&test.database, Address::new("j", "a"));
        let old = TestViews::create(database, AUCTIONS).await;
        old.put(0, &[("a", json!({})), ("b", json!({}))]).await;
        let new = TestViews::describe(database, AUCTIONS, 1);
        let (table, kind) = (&new.tables[0], &new.views[0].row);
        database.create(table, None).await.unwrap();
        let erased_meanwhile = async |pages| {
            let progress = database.export(&old.tables[0], pages).await;
            assert!(database.erase(&address, Shard(0), |_| true).await.is_err());
            while database.erase(&address, Shard(0), |_| false).await.is_err() {}
            progress
        };
        assert!(matches!(
            database.fill(table, (kind, 0), erased_meanwhile).await,
            Err(TableError::Moved)
        ));
        let entry = database
            .tables()
            .await
            .unwrap()
            .into_iter()
            .find(|it| it.table.id == table.id)
            .unwrap();
        let TableState::Filling(step) = entry.state else { panic!("{entry:?}") };
        database
            .fill(table, (kind, step), |pages| database.export(&old.tables[0], pages))
            .await
            .unwrap();
        assert_eq!(new.rows("SELECT entity_id FROM auctions").await, r#"["b"]"#);
    }
}

#[tokio::test]
async fn an_interrupted_copy_writes_only_the_rows_that_differ() {
    for test in TestDatabase::both() {
        let database = &test.database;
        let old = TestViews::create(database, AUCTIONS).await;
        let row = |title, note| json!({"title": title, "tags": [title], "bids": [{"note": note}]});
        old.put(
            0,
            &["changed", "gone", "kept", "reborn", "zero"].map(|id| (id, row("old", "first"))),
        )
        .await;
        let new = TestViews::describe(database, AUCTIONS, 1);
        let (table, kind) = (&new.tables[0], &new.views[0].row);
        database.create(table, None).await.unwrap();
        let interrupted = async |pages| {
            database.export(&old.tables[0], pages).await.and(Err(TableError::TooLong))
        };
        database.fill(table, (kind, 0), interrupted).await.unwrap_err();
        // A row that is written again loses this mark.
        test.sql(&format!("UPDATE {} SET c2_text = 'marked'", stead_query::table_name(1, 0))).await;
        old.put(0, &["gone", "reborn", "zero"].map(|id| (id, Json::Null))).await;
        let later = [("added", "new"), ("changed", "new"), ("reborn", "old")];
        old.put(0, &later.map(|(id, title)| (id, row(title, "second")))).await;

        let entry =
            database.tables().await.unwrap().into_iter().find(|it| it.table.id == 1).unwrap();
        let TableState::Filling(step) = entry.state else { panic!("{entry:?}") };
        database
            .fill(table, (kind, step), |pages| database.export(&old.tables[0], pages))
            .await
            .unwrap();
        for query in [
            "SELECT entity_id, title FROM auctions",
            "SELECT entity_id FROM auctions WHERE matches(title, 'old')",
            "SELECT * FROM auctions_tags",
            "SELECT * FROM auctions_bids",
            "SELECT * FROM auctions_bids WHERE matches(note, 'first')",
        ] {
            assert_eq!(new.rows(query).await, old.rows(query).await, "{query}");
        }
        let kept = new.rows("SELECT entity_id FROM auctions WHERE seller = 'marked'").await;
        assert_eq!(kept, r#"["kept"] ["reborn"]"#);
    }
}
