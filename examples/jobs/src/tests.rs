use std::time::UNIX_EPOCH;

use stead_sdk::Code;
use stead_sdk::testing::{TestHost, ValueScenario};

use super::*;

/// 4 January 2027, 02:00 in Berlin.
const NIGHT: Duration = Duration::from_secs(1_799_024_400);

fn start() -> TestHost {
    let host = TestHost::builder().now(UNIX_EPOCH + NIGHT);
    // The tests of this repository have built the module already.
    match std::env::var("STEAD_TEST_GUESTS") {
        Ok(guests) => host.module(format!("{guests}/jobs.wasm")).start(),
        Err(_) => host.start(),
    }
}

/// How many jobs wait, run, have succeeded and have failed.
fn counts(host: &TestHost, queue: &str) -> (usize, usize, u64, u64) {
    let queue = host.call(QueuesClient::get(QueueId { queue: queue.into() })).unwrap();
    (queue.waiting.len(), queue.running.len(), queue.succeeded, queue.failed)
}

#[test]
fn each_night_five_reports_run_three_at_once_and_a_job_without_input_fails() {
    let host = start();
    let job = Job { queue: "other".into(), name: "hopeless".into(), input_at_ms: u64::MAX };
    host.call(QueuesClient::add(job)).unwrap();
    host.advance(59 * MINUTE);
    assert_eq!(counts(&host, "other"), (0, 0, 0, 1));
    assert_eq!(counts(&host, "reports"), (0, 0, 0, 0));
    host.advance(MINUTE);
    assert_eq!(counts(&host, "reports"), (2, 3, 0, 0));
    host.advance(5 * MINUTE);
    assert_eq!(counts(&host, "reports"), (0, 0, 5, 0));
    host.advance(24 * 60 * MINUTE);
    assert_eq!(counts(&host, "reports"), (0, 0, 10, 0));
}

#[test]
fn a_full_queue_and_a_job_without_a_name_are_refused() {
    let job = Job { queue: "q".into(), name: "one more".into(), input_at_ms: 0 };
    ValueScenario::<Queue>::new("q")
        .given(Queue { waiting: vec![job.clone(); WAITING_MAX], ..Queue::default() })
        .when(Queue::add, job)
        .then_rejected(Code::ResourceExhausted)
        .and()
        .when(Queue::add, Job::default())
        .then_rejected(Code::InvalidArgument);
}
