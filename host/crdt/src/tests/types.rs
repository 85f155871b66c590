use std::sync::Arc;

use crate::{Clock, Context, Data, Edit, EditError, Replica, VoteTally};

fn edit_at(data: &Data, replica: u64, now_ms: u64) -> Edit {
    let members: Arc<[_]> = [1, 2, 3].map(Replica).into();
    Edit::new(data.clone(), Context { replica: Replica(replica), now_ms, members })
}

fn edit(data: &Data, replica: u64) -> Edit {
    edit_at(data, replica, 1_000)
}

fn changed(data: &Data, replica: u64, change: impl FnOnce(&mut Edit)) -> Data {
    let mut edit = edit(data, replica);
    change(&mut edit);
    edit.finish().expect("the change changes something").0
}

fn merged(a: &Data, b: &Data) -> Data {
    let mut merged = a.clone();
    merged.merge(b);
    merged
}

#[test]
fn changes_of_one_command_are_one_delta() {
    let mut edit = edit(&Data::default(), 1);
    for n in [1, -2, 3] {
        edit.counter_add(&[b"n"], n).unwrap();
    }
    let (data, delta) = edit.finish().unwrap();
    assert_eq!(merged(&Data::default(), &delta), data);
    assert_eq!(self::edit(&data, 2).counter(&[b"n"]), 2);
    assert!(delta.encode().len() < 32);
}

#[test]
fn what_changes_nothing_sends_nothing() {
    let data = changed(&Data::default(), 1, |edit| {
        edit.flag_enable(&[b"on"]).unwrap();
        edit.vote(&[b"yes"], true).unwrap();
        edit.set_add(&[b"set"], b"x").unwrap();
    });
    let mut edit = edit(&data, 1);
    edit.counter_add(&[b"n"], 0).unwrap();
    edit.flag_enable(&[b"on"]).unwrap();
    edit.vote(&[b"yes"], true).unwrap();
    assert!(!edit.set_add(&[b"set"], b"x").unwrap());
    assert!(!edit.set_remove(&[b"set"], b"y").unwrap());
    edit.set_clear(&[b"no set"]).unwrap();
    edit.map_clear(&[b"no map"]).unwrap();
    assert!(!edit.map_remove(&[b"no map"], b"key").unwrap());
    assert!(edit.finish().is_none());
}

#[test]
fn a_counter_does_not_overflow() {
    let data = changed(&Data::default(), 1, |edit| {
        assert_eq!(edit.counter_add(&[b"n"], i64::MAX), Ok(i64::MAX));
        assert_eq!(edit.counter_add(&[b"n"], 1), Err(EditError::Overflow));
        assert_eq!(edit.counter(&[b"n"]), i64::MAX);
    });
    assert_eq!(edit(&data, 2).counter_add(&[b"n"], 1), Err(EditError::Overflow));
    let other = changed(&Data::default(), 2, |edit| {
        edit.counter_add(&[b"n"], 5).unwrap();
    });
    assert_eq!(edit(&merged(&data, &other), 3).counter(&[b"n"]), i64::MAX);
}

#[test]
fn an_element_stays_if_it_is_inserted_while_it_is_removed() {
    let both = changed(&Data::default(), 1, |edit| {
        edit.set_insert(&[b"set"], b"x").unwrap();
        edit.set_insert(&[b"set"], b"y").unwrap();
    });
    let removed = changed(&both, 1, |edit| edit.set_clear(&[b"set"]).unwrap());
    let inserted = changed(&both, 2, |edit| {
        assert!(!edit.set_insert(&[b"set"], b"x").unwrap());
    });
    let edit = edit(&merged(&removed, &inserted), 3);
    assert_eq!(edit.set_elements(&[b"set"], None).collect::<Vec<_>>(), [&Arc::from(*b"x")]);
}

#[test]
fn removing_a_key_removes_what_was_seen_there_in_every_depth() {
    let data = changed(&Data::default(), 1, |edit| {
        edit.counter_add(&[b"map", b"key", b"n"], 1).unwrap();
        edit.set_insert(&[b"map", b"key", b"set"], b"x").unwrap();
        edit.counter_add(&[b"map", b"other"], 1).unwrap();
    });
    let removed = changed(&data, 1, |edit| {
        assert!(edit.map_remove(&[b"map"], b"key").unwrap());
        assert_eq!(edit.map_len(&[b"map"]), 1);
    });
    let inserted = changed(&data, 2, |edit| {
        edit.set_insert(&[b"map", b"key", b"set"], b"y").unwrap();
    });
    let edit = edit(&merged(&removed, &inserted), 3);
    assert_eq!(edit.counter(&[b"map", b"key", b"n"]), 0);
    assert_eq!(edit.map_keys(&[b"map", b"key"], None).count(), 1);
    assert!(edit.set_contains(&[b"map", b"key", b"set"], b"y"));
    assert!(!edit.set_contains(&[b"map", b"key", b"set"], b"x"));
}

#[test]
fn the_last_write_counts_even_after_one_from_a_clock_that_is_an_hour_ahead() {
    let (now, hour) = (1_000_000_000, 3_600_000);
    let mut ahead = edit_at(&Data::default(), 1, now + hour);
    ahead.register_set(&[b"r"], b"ahead", Clock::Time).unwrap();
    let data = ahead.finish().unwrap().0;
    let mut later = edit_at(&data, 2, now);
    assert!(later.register_set(&[b"r"], b"later", Clock::Time).unwrap());
    let later = merged(&data, &later.finish().unwrap().0);
    assert_eq!(edit(&later, 3).register(&[b"r"]), Some(&Arc::from(*b"later")));
}

#[test]
fn the_first_write_counts_with_reversed_time() {
    let write = |data: &Data, replica, now, value| {
        let mut edit = edit_at(data, replica, now);
        let counts = edit.register_set(&[b"r"], value, Clock::ReverseTime).unwrap();
        (counts, edit.finish())
    };
    let first = write(&Data::default(), 2, 1_000, b"first").1.unwrap().0;
    let second = write(&Data::default(), 1, 1_001, b"other").1.unwrap().0;
    assert!(matches!(write(&first, 1, 2_000, b"third"), (false, None)));
    let edit = edit(&merged(&second, &first), 3);
    assert_eq!(edit.register(&[b"r"]), Some(&Arc::from(*b"first")));
}

#[test]
fn custom_clocks_decide_and_the_least_replica_wins_a_tie() {
    let write = |data: &Data, replica, clock, value| {
        let mut edit = edit(data, replica);
        let counts = edit.register_set(&[b"r"], value, clock).unwrap();
        (counts, edit.finish().map_or(data.clone(), |(data, _)| data))
    };
    let (_, seven) = write(&Data::default(), 2, Clock::Custom(7), b"seven");
    assert!(!write(&seven, 1, Clock::Custom(6), b"six").0);
    assert!(write(&seven, 1, Clock::CustomOrNext(6), b"eight").0);
    assert!(write(&seven, 1, Clock::Custom(7), b"least").0);
    assert!(!write(&seven, 3, Clock::Custom(7), b"greatest").0);
    let (_, other) = write(&Data::default(), 1, Clock::Custom(7), b"least");
    for data in [merged(&seven, &other), merged(&other, &seven)] {
        assert_eq!(edit(&data, 3).register(&[b"r"]), Some(&Arc::from(*b"least")));
    }
}

#[test]
fn only_members_vote() {
    let data = [1, 2, 4].iter().fold(Data::default(), |data, replica| {
        changed(&data, *replica, |edit| edit.vote(&[b"v"], true).unwrap())
    });
    assert_eq!(edit(&data, 1).votes(&[b"v"]), VoteTally { votes_for: 2, voters: 3, own: true });
    assert_eq!(edit(&data, 3).votes(&[b"v"]), VoteTally { votes_for: 2, voters: 3, own: false });
    let data = changed(&data, 1, |edit| edit.vote(&[b"v"], false).unwrap());
    assert_eq!(edit(&data, 1).votes(&[b"v"]), VoteTally { votes_for: 1, voters: 3, own: false });
}

#[test]
fn a_field_may_change_its_type() {
    let data = changed(&Data::default(), 1, |edit| {
        edit.counter_add(&[b"f"], 1).unwrap();
    });
    let other = changed(&Data::default(), 2, |edit| {
        edit.set_insert(&[b"f"], b"x").unwrap();
    });
    let edit = edit(&merged(&data, &other), 3);
    assert_eq!(edit.counter(&[b"f"]), 1);
    assert!(edit.set_contains(&[b"f"], b"x"));
}

#[test]
fn operators_see_values() {
    let data = changed(&Data::default(), 1, |edit| {
        edit.counter_add(&[b"n"], -3).unwrap();
        edit.flag_enable(&[b"on"]).unwrap();
        edit.vote(&[b"votes"], true).unwrap();
        edit.register_set(&[b"map", b"name"], b"Ada", Clock::Time).unwrap();
        edit.set_insert(&[b"set"], &[0, 255]).unwrap();
        edit.set_insert(&[b"set"], b"x").unwrap();
        edit.counter_add(&[b"set"], 1).unwrap();
    });
    let expected = serde_json::json!({
        "n": -3, "on": true, "votes": {"1": true}, "map": {"name": "Ada"}, "set": 1,
        "set'": ["0x00ff", "x"],
    });
    assert_eq!(data.to_json(), expected);
}

#[test]
fn places_have_bounds() {
    let mut edit = edit(&Data::default(), 1);
    assert_eq!(edit.counter_add(&[&b"x"[..]; 16], 1), Err(EditError::Deep));
    assert_eq!(edit.set_insert(&[b"x"], &[0; 70_000]), Err(EditError::LongKey));
    assert!(edit.finish().is_none());
}

#[test]
fn large_sets_are_read_in_parts_and_share_what_did_not_change() {
    let mut edit = edit(&Data::default(), 1);
    for n in 0..10_000u32 {
        edit.set_insert(&[b"set"], &n.wrapping_mul(2_654_435_761).to_be_bytes()).unwrap();
    }
    assert_eq!(edit.set_len(&[b"set"]), 10_000);
    let all: Vec<_> = edit.set_elements(&[b"set"], None).cloned().collect();
    assert!(all.is_sorted());
    let rest = edit.set_elements(&[b"set"], Some(&all[4_999]));
    assert!(rest.eq(&all[5_000..]));
    for element in &all {
        assert!(edit.set_remove(&[b"set"], element).unwrap());
    }
    assert_eq!(edit.finish().unwrap().0.memory_bytes() / 1_000, 0);
}

#[test]
fn a_change_that_overtakes_another_counts_nothing_twice() {
    let (mut data, mut other) = (Data::default(), Data::default());
    for is_late in [false, true, false] {
        let mut edit = edit(&data, 1);
        edit.counter_add(&[b"n"], 10).unwrap();
        edit.vote(&[b"votes"], !is_late).unwrap();
        let change;
        (data, change) = edit.finish().unwrap();
        if !is_late {
            other.merge(&change);
        }
    }
    assert_eq!(edit(&other, 2).counter(&[b"n"]), 30);
    assert_eq!(edit(&other, 2).votes(&[b"votes"]).votes_for, 1);
}
