use super::*;
use stead_common::clock;
use stead_wasm::connection_calls::EntityConnection;

const LISTENER: u64 = 7;

fn connection() -> EntityConnection {
    EntityConnection { listener: LISTENER, ..EntityConnection::default() }
}

/// Of epoch 2, with the connections `a` and `b` from before.
fn inherited() -> Switchboard {
    let stored = ConnectionTable::from([("a".into(), connection()), ("b".into(), connection())]);
    Switchboard::new(Epoch(2), &stored, 0, clock::now())
}

fn arrive(board: &mut Switchboard, epoch: u64, held: &[&str]) -> Result<Position, NoticesLost> {
    let held = held.iter().map(|id| (*id).to_owned()).collect();
    board.arrive(LISTENER, &Arrival { epoch, held, has_joined: true }, clock::now())
}

fn broadcast(board: &mut Switchboard, bytes: usize) {
    let call = ConnectionCall::Broadcast {
        method: String::new(),
        payload: vec![0; bytes].into(),
        except: Vec::new(),
    };
    board.dispatch(ConnectionDispatch { calls: vec![call], ..Default::default() }, clock::now());
}

fn join(board: &mut Switchboard, id: &str) {
    let joined = Some((id.into(), connection()));
    board.dispatch(ConnectionDispatch { joined, ..Default::default() }, clock::now());
}

fn owed(board: &Switchboard) -> Vec<String> {
    board.due_closes(clock::now()).iter().map(|(id, _)| id.to_string()).collect()
}

#[test]
fn a_broadcast_is_one_notice_for_a_node_and_stays_until_it_is_acknowledged() {
    let mut board = inherited();
    broadcast(&mut board, 1);
    let start = arrive(&mut board, 1, &["a", "b"]).unwrap();
    let heard = board.read(LISTENER, start).unwrap();
    assert_eq!(heard.notices.len(), 1);
    assert_eq!(board.read(LISTENER, start).unwrap(), heard);
    assert!(board.read(LISTENER, heard.position.unwrap()).unwrap().notices.is_empty());
    assert_eq!(board.read(LISTENER, start), Err(NoticesLost));
    assert_eq!(board.read(LISTENER, Position { count: 9, ..start }), Err(NoticesLost));
}

#[test]
fn a_listener_learns_of_a_move_only_with_its_last_notice() {
    let mut board = inherited();
    let start = arrive(&mut board, 1, &["a", "b"]).unwrap();
    broadcast(&mut board, limits::LISTENER_BATCH_BYTES);
    broadcast(&mut board, 1);
    board.has_moved = true;
    let first = board.read(LISTENER, start).unwrap();
    assert!(!first.has_moved && !board.all_know_of_move());
    assert!(board.read(LISTENER, first.position.unwrap()).unwrap().has_moved);
    assert!(board.all_know_of_move());
}

#[test]
fn a_listener_that_has_skipped_an_epoch_or_comes_too_late_is_refused() {
    let mut board = inherited();
    assert_eq!(arrive(&mut board, 0, &["a"]), Err(NoticesLost));
    board.drop_absent_listeners(clock::now() + limits::LISTENER_ABSENT_MAX);
    assert_eq!(owed(&board), ["a", "b"]);
    join(&mut board, "c");
    assert_eq!(arrive(&mut board, 1, &["a", "b", "c"]), Err(NoticesLost));
}

#[test]
fn an_arrival_closes_what_left_during_the_move_but_not_what_has_joined_since() {
    let mut board = inherited();
    join(&mut board, "c");
    arrive(&mut board, 1, &["a"]).unwrap();
    assert_eq!(owed(&board), ["b"]);
}

#[test]
fn a_listener_that_waits_is_present_but_one_that_falls_behind_is_dropped() {
    let mut board = inherited();
    let start = arrive(&mut board, 1, &["a", "b"]).unwrap();
    board.begin_wait(LISTENER);
    board.drop_absent_listeners(clock::now() + limits::LISTENER_ABSENT_MAX);
    assert!(owed(&board).is_empty());
    broadcast(&mut board, limits::LISTENER_BEHIND_BYTES_MAX);
    assert_eq!(owed(&board), ["a", "b"]);
    // Its new queue must not pass for the old one.
    join(&mut board, "c");
    assert_eq!(board.read(LISTENER, start), Err(NoticesLost));
}

#[test]
fn a_close_that_fails_waits_and_holds_up_no_other() {
    let mut board = inherited();
    board.drop_all_listeners();
    board.close_failed("a", clock::now() + limits::TIMER_BACKOFF_MAX);
    assert_eq!(owed(&board), ["b"]);
    board.close_done("b");
    board.hasten_closes();
    assert_eq!(owed(&board), ["a"]);
}
