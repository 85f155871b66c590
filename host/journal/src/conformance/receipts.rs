//! The store's clock, and the end of receipts.

use super::*;
use crate::store::{EffectId, NewEffect, ReceiptOwner, StoredCall};
use stead_common::Repeater;
use stead_common::clock::{ClockRecord, TrailingTime};

const OWNER: ReceiptOwner = ReceiptOwner { scope: [1; 12], likely: [2; 12] };

fn with(receipt: Receipt) -> EntityWrite {
    EntityWrite { receipt: Some(receipt), ..write("a", 0, 0) }
}

pub(super) async fn keeps_the_newest_record_of_the_clock(mut fixture: impl Fixture) {
    assert_eq!(fixture.store().clock_record().await.unwrap(), None);
    let reference_us = fixture.store().reference_us().await.unwrap();
    let trailing = |at_us: i64| TrailingTime { at_us, distance_us: -at_us, waited_us: at_us + 1 };
    for n in [10, 20] {
        let record = ClockRecord {
            reference_us,
            time_us: n,
            confirmed: trailing(n + 1),
            receipts: trailing(n + 3),
        };
        fixture.store().put_clock_record(&record).await.unwrap();
        fixture.settle().await;
        assert_eq!(fixture.store().clock_record().await.unwrap(), Some(record));
    }
}

pub(super) async fn keeps_the_owner_of_a_receipt_until_an_erasure(mut fixture: impl Fixture) {
    let a = Address::new("carts", "a");
    let receipt = Receipt {
        key: "k".into(),
        request_hash: [1; 32],
        // It only looks like the old form.
        reply: ReceiptOwner { scope: [3; 12], ..OWNER }.behind(b"reply").into(),
        expires_at_ms: FUTURE_MS,
        owner: Some(OWNER),
        repeater: Some(Repeater::Effect { effect: 7 }),
        last_event: Some(stead_common::Seq::ZERO),
        origin: u32::MAX,
    };
    let read = async |store: &dyn Store| store.receipt(&a, ["k"; 2], 0).await.unwrap().unwrap();
    fixture.commit(&[with(receipt.clone())]).await;
    assert_eq!(read(fixture.store()).await.reply_and_owner(), (receipt.reply.clone(), Some(OWNER)));
    assert_eq!(read(fixture.store()).await, receipt);
    fixture.store().blank_receipts(&a, "", u64::MAX).await.unwrap();
    let blank = read(fixture.store()).await;
    assert_eq!((blank.is_blank(), blank.owner, blank.repeater), (true, None, receipt.repeater));
}

pub(super) async fn forgets_expired_receipts_unless_they_are_held(mut fixture: impl Fixture) {
    const HOUR_MS: u64 = 3_600_000;
    let receipt = |n: u64| Receipt {
        key: n.to_string(),
        expires_at_ms: match n {
            0..3 => HOUR_MS,
            3..6 => 5 * HOUR_MS,
            _ => 3 * HOUR_MS + n / 7,
        },
        repeater: (n % 3).checked_sub(1).map(|effect| Repeater::Effect { effect }),
        ..Receipt::default()
    };
    let mut batch: Vec<EntityWrite> = (0..606).map(receipt).map(with).collect();
    let id = EffectId::new(9, 1);
    batch[0].effects.push(NewEffect { id, call: StoredCall::default() });
    fixture.commit(&batch).await;
    let store = fixture.store();
    // They are blank already, but SQLite sorts them in.
    store.blank_receipts(&batch[0].address, "", u64::MAX).await.unwrap();
    assert_eq!(store.effect_ids(9).await.unwrap(), [id]);
    let is_held = |repeater: Repeater, _: u64| repeater == Repeater::Effect { effect: id.random() };
    let left = async || store.receipts(None, 0, 1_000).await.unwrap().len();
    assert_eq!(store.forget_receipts(2 * HOUR_MS, 4 * HOUR_MS, &is_held).await.unwrap(), 200);
    assert_eq!(left().await, 206);
    assert_eq!(store.forget_receipts(0, 4 * HOUR_MS, &|_, _| false).await.unwrap(), 0);
    assert_eq!(left().await, 3);
}
