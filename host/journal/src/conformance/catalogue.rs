//! Modules and revisions.

use super::*;
use crate::store::{ModuleRecord, RevisionRecord};
use stead_common::{Digest, Grants, Revision, Rollout, RolloutSteps};

pub async fn keeps_modules_by_digest(mut fixture: impl Fixture) {
    let bytes = [Bytes::from_static(b"one"), Bytes::from_static(b"two")];
    let records = [1, 2].map(|n: usize| ModuleRecord {
        digest: Digest::of(&bytes[n - 1]),
        name: format!("cart-{n}.wasm"),
        bytes: 3,
        uploaded_at_ms: n as u64,
    });
    for (record, bytes) in records.iter().zip(&bytes).rev() {
        fixture.store().put_module(record, bytes).await.unwrap();
    }
    let again = ModuleRecord { name: "other.wasm".into(), ..records[0].clone() };
    fixture.store().put_module(&again, &bytes[0]).await.unwrap();
    fixture.settle().await;
    let store = fixture.store();
    assert_eq!(store.modules().await.unwrap(), records);
    let found = store.module(&records[1].digest).await.unwrap();
    assert_eq!(found, Some((records[1].clone(), bytes[1].clone())));
    assert_eq!(store.module(&Digest([0; 32])).await.unwrap(), None);
}

pub async fn keeps_revisions_in_order(mut fixture: impl Fixture) {
    let granted = |module, grants: &[&str]| {
        let mut all = Grants::default();
        for grant in grants {
            all.0.entry(Digest([module; 32])).or_default().add(grant).unwrap();
        }
        all
    };
    let record = |revision| RevisionRecord {
        revision: Revision(revision),
        modules: (0..revision as u8).map(|n| Digest([n; 32])).collect(),
        created_at_ms: revision * 10,
        note: format!("deploy {revision}"),
        grants: match revision {
            3 => granted(0, &["secret=KEY"]),
            _ => granted(0, &["http=https://a.test", &format!("setting=URL=a b=ü {revision} ")]),
        },
        rollout: (revision == 2).then(|| Rollout {
            from: Revision(1),
            modules: vec![Digest([9; 32])],
            grants: granted(9, &["setting=URL=new", "setting=EMPTY="]),
            steps: RolloutSteps::new(vec![5, 25], None).unwrap(),
            step: 1,
        }),
    };
    assert_eq!(fixture.store().newest_revision().await.unwrap(), None);
    for revision in [1, 2, 3] {
        fixture.store().put_revision(&record(revision)).await.unwrap();
    }
    for revision in [0, 2, 3, 5] {
        let error = fixture.store().put_revision(&record(revision)).await.unwrap_err();
        assert!(matches!(error, StoreError::Conflict { .. }), "{error}");
    }
    fixture.settle().await;
    let found = fixture.store().revisions().await.unwrap();
    assert_eq!(found, [record(1), record(2), record(3)]);
    assert_eq!(fixture.store().newest_revision().await.unwrap(), Some(record(3)));
}
