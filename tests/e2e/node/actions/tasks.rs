//! Actions that do several things at once, and read responses as streams. The tests play the other server
//! themselves, so they decide what it has answered so far.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use stead_common::limits::ACTION_TASKS_AT_ONCE_MAX;
use stead_common::testing::PATIENCE;
use stead_tests::eventually::becomes;
use stead_tests::{Answer, Host, files};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const ENDLESS: &[u8] = b"HTTP/1.1 200 OK\r\ncontent-length: 1000000000000\r\n\r\n";

#[tokio::test]
async fn in_rust() {
    check("fan-out").await;
}

pub async fn check(guest: &str) {
    let host = Host::start().await;
    let server = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let origin = format!("http://{}", server.local_addr().expect("an address"));
    let digest = host.upload(&files::guest(guest)).await;
    let revision = json!({"modules": [digest], "allow": [format!("http={origin}")]});
    host.admin.post("/v1/revisions", &revision).await.ok();
    let setup = Setup { host, server, origin };

    setup.requests_and_calls_overlap().await;
    setup.more_than_may_run_at_once_wait_for_their_turn().await;
    setup.the_loser_of_a_race_is_cancelled().await;
    setup.a_compressed_body_passes_through_until_the_caller_leaves().await;
    setup.a_body_that_breaks_off_is_an_error().await;
    setup.unread_bodies_are_bounded().await;
    setup.an_origin_without_a_grant_is_refused().await;
    for metric in ["stead_action_tasks", "stead_action_open_bodies"] {
        becomes(metric, 0.0, async || setup.host.metric(metric).await).await;
    }
}

struct Setup {
    host: Host,
    server: TcpListener,
    origin: String,
}

impl Setup {
    /// Calls a method with the URLs `/0`, `/1` and so on.
    async fn call(&self, method: &str, count: usize) -> Answer {
        let urls: Vec<_> = (0..count).map(|number| format!("{}/{number}", self.origin)).collect();
        let path = format!("/com.example.fan.FanOut/{method}");
        self.host.services.post(&path, &json!({"urls": urls})).await
    }

    /// The path of the next request, without its slash, and its connection.
    async fn request(&self) -> (String, TcpStream) {
        let accepted = tokio::time::timeout(PATIENCE, self.server.accept()).await;
        let mut stream = accepted.expect("a request in time").expect("a connection").0;
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.expect("a request"));
        }
        let head = String::from_utf8(head).expect("text");
        assert!(!head.contains("stead-decompress"), "{head}");
        (head.split(' ').nth(1).expect("a path")[1..].to_owned(), stream)
    }

    async fn requests(&self, count: usize) -> Vec<(String, TcpStream)> {
        let mut requests = Vec::new();
        while requests.len() < count {
            requests.push(self.request().await);
        }
        requests
    }

    async fn requests_and_calls_overlap(&self) {
        for method in ["All", "Each"] {
            let answer_when_all_have_asked = async {
                for (path, mut stream) in self.requests(3).await.into_iter().rev() {
                    respond(&mut stream, &path).await;
                }
            };
            let (answer, ()) = tokio::join!(self.call(method, 3), answer_when_all_have_asked);
            assert_eq!(answer.ok()["texts"], json!(["0", "1", "2"]), "{method}");
        }
    }

    /// The small bodies that `Statuses` never reads do not keep their places.
    async fn more_than_may_run_at_once_wait_for_their_turn(&self) {
        let count = ACTION_TASKS_AT_ONCE_MAX + 10;
        let answer_in_two_rounds = async {
            for round in [ACTION_TASKS_AT_ONCE_MAX, 10] {
                for (path, mut stream) in self.requests(round).await {
                    respond(&mut stream, &path).await;
                }
            }
        };
        let (answer, ()) = tokio::join!(self.call("Statuses", count), answer_in_two_rounds);
        assert_eq!(answer.ok()["texts"], json!(vec!["200"; count]));
    }

    async fn the_loser_of_a_race_is_cancelled(&self) {
        let answer_one = async {
            let mut requests = self.requests(2).await;
            requests.sort_by(|one, other| one.0.cmp(&other.0));
            respond(&mut requests[1].1, "fast").await;
            requests.remove(0).1
        };
        let (answer, loser) = tokio::join!(self.call("First", 2), answer_one);
        assert_eq!(answer.ok()["text"], "fast");
        is_closed(loser).await;
    }

    async fn a_compressed_body_passes_through_until_the_caller_leaves(&self) {
        let path = format!("/lines?url={}/", self.origin);
        let (mut lines, (_, mut stream)) =
            tokio::join!(self.host.services.lines(&path, &[]), self.request());
        let head = b"HTTP/1.1 200 OK\r\ncontent-encoding: gzip\r\nconnection: close\r\n\r\n";
        stream.write_all(head).await.expect("written");
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        for token in ["one", "tw\u{f6}"] {
            writeln!(gzip, "{token}").and(gzip.flush()).expect("compressed");
            stream.write_all(&std::mem::take(gzip.get_mut())).await.expect("written");
            assert_eq!(parsed(lines.next().await), json!({"text": token}));
        }
        assert_eq!(self.host.metric("stead_action_open_bodies").await, 1.0);
        drop(lines);
        is_closed(stream).await;
    }

    async fn a_body_that_breaks_off_is_an_error(&self) {
        let path = format!("/lines?url={}/", self.origin);
        let (mut lines, (_, mut stream)) =
            tokio::join!(self.host.services.lines(&path, &[]), self.request());
        stream.write_all(&[ENDLESS, b"one\n"].concat()).await.expect("written");
        assert_eq!(parsed(lines.next().await), json!({"text": "one"}));
        drop(stream);
        assert_eq!(parsed(lines.next().await)["@error"]["code"], "unavailable");
    }

    async fn unread_bodies_are_bounded(&self) {
        let max = ACTION_TASKS_AT_ONCE_MAX;
        // More than the host reads ahead, and less than it would take to fill the machine's sockets.
        let begun = [ENDLESS, &vec![0; 200_000]].concat();
        let send_and_stay = async {
            let mut requests = self.requests(max).await;
            for (_, stream) in &mut requests {
                stream.write_all(&begun).await.expect("written");
            }
            requests
        };
        let (answer, requests) = tokio::join!(self.call("Statuses", max + 1), send_and_stay);
        let sentence = answer.refused(429, "resource_exhausted");
        assert!(sentence.contains("open and unread"), "{sentence}");
        for (_, stream) in requests {
            is_closed(stream).await;
        }
    }

    async fn an_origin_without_a_grant_is_refused(&self) {
        let other = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let origin = format!("http://{}", other.local_addr().expect("an address"));
        for method in ["All", "Statuses"] {
            let path = format!("/com.example.fan.FanOut/{method}");
            let answer = self.host.services.post(&path, &json!({"urls": [origin]})).await;
            let sentence = answer.refused(403, "permission_denied");
            assert!(sentence.ends_with(&format!("--allow {origin}")), "{sentence}");
        }
    }
}

async fn respond(stream: &mut TcpStream, text: &str) {
    let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{text}", text.len());
    stream.write_all(response.as_bytes()).await.expect("written");
}

async fn is_closed(mut stream: TcpStream) {
    let read = tokio::time::timeout(PATIENCE, stream.read_u8()).await;
    read.expect("the host closes the connection").expect_err("nothing more is sent");
}

fn parsed(line: Option<String>) -> Value {
    serde_json::from_str(&line.expect("a line")).expect("JSON")
}
