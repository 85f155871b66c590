//! The example from which the manual takes its samples does the same in every language.

use futures_util::SinkExt;
use http::Method;
use serde_json::{Value, json};
use stead_tests::eventually::becomes;
use stead_tests::{Answer, Host, files};
use tokio_tungstenite::tungstenite::Message;

use crate::node::outgoing::servers::Server;
use crate::node::sockets::{self, Socket};

async fn call(host: &Host, method: &str, request: Value) -> Answer {
    host.services.post(&format!("/tickets.{method}"), &request).await
}

/// Repeats a call until a field of its response has this value.
async fn until(host: &Host, method: &str, request: Value, field: &str, wanted: Value) {
    let look = async || call(host, method, request.clone()).await.json()[field].clone();
    becomes(method, wanted, look).await;
}

fn line(text: Option<String>) -> Value {
    serde_json::from_str(&text.expect("a line")).expect("JSON")
}

/// Waits until the mail service has got these letters, and no others.
async fn delivered(mail: &Server, letters: &[&str]) {
    let text = |body: &[u8]| String::from_utf8_lossy(body).into_owned();
    let wanted: Vec<String> = letters.iter().map(|letter| (*letter).to_owned()).collect();
    let look = async || mail.seen().iter().map(|seen| text(&seen.body)).collect::<Vec<_>>();
    becomes("the letters", wanted, look).await;
}

async fn sells_seats(host: &Host) {
    let mut live = host.services.lines("/shows/hamlet/live", &[]).await;
    assert_eq!(line(live.next().await), json!({"free": 100}));
    let reserve = |seats: u32| json!({"booking": "a", "customer": "ada", "seats": seats});
    let reserved = host.services.post("/shows/hamlet", &reserve(3)).await;
    assert_eq!(reserved.ok(), json!({"free": 97}));
    assert_eq!(line(live.next().await), json!({"free": 97}));
    let too_many = host.services.post("/shows/hamlet", &reserve(98)).await;
    assert_eq!(too_many.refused(400, "failed_precondition"), "sold out");

    let two =
        r#"{"show":"lear","customer":"bob","seats":1} {"show":"lear","customer":"bob","seats":1}"#;
    let streamed =
        host.stead(&["call", "BoxOffice/ReserveAll", two, "--format", "json"]).await.ok();
    assert_eq!(Vec::from_iter(streamed.stdout.lines()), [r#"{"free":99}"#, r#"{"free":98}"#]);

    let rows = json!([{"show": "hamlet", "sold": 3}, {"show": "lear", "sold": 2}]);
    until(host, "Listings/List", json!({"orderBy": "sold desc"}), "rows", rows).await;
    until(host, "Wallets/GetBalance", json!({"customer": "ada"}), "points", json!(3)).await;
}

async fn books(host: &Host, mail: &Server) {
    let order = |id: &str| json!({"booking": id, "show": "faust", "customer": "eve", "seats": 2});
    let id = |id: &str| json!({"booking": id});
    call(host, "Bookings/Place", order("paid")).await.ok();
    call(host, "Bookings/Pay", id("paid")).await.ok();
    until(host, "Bookings/Get", id("paid"), "state", json!("COMPLETED")).await;
    delivered(mail, &["Enjoy!"]).await;

    call(host, "Bookings/Place", order("unpaid")).await.ok();
    until(host, "Bookings/Get", id("unpaid"), "waitingFor", json!(["Pay"])).await;
    host.stead(&["entity", "cancel", "Bookings", "unpaid"]).await.ok();
    until(host, "Shows/GetSeats", json!({"show": "faust"}), "free", json!(98)).await;
    let journal = host.services.get("/shows/faust/journal").await.ok();
    assert_eq!(journal.as_array().map(Vec::len), Some(1), "{journal}");
    assert_eq!(journal[0]["json"], json!({"booking": "unpaid", "seats": 2}));
}

async fn reminds(host: &Host, mail: &Server) {
    let later = |text: &str, seconds: u32| json!({"id": "r", "text": text, "seconds": seconds});
    call(host, "Reminders/Schedule", later("Soon", 0)).await.ok();
    delivered(mail, &["Enjoy!", "Soon"]).await;
    call(host, "Reminders/Schedule", later("Now", 3600)).await.ok();
    call(host, "Reminders/SendNow", json!({"id": "r"})).await.ok();
    delivered(mail, &["Enjoy!", "Soon", "Now"]).await;
}

async fn closes_tills(host: &Host) {
    let open = async |zone| call(host, "Tills/Open", json!({"till": "soho", "zone": zone})).await;
    open("Soho").await.refused(500, "internal");
    open("Asia/Tokyo").await.ok();
    let timer = &host.entity("till", "soho").await["timers"][0];
    let shown = json!([timer["method"], timer["cron"], timer["zone"]]);
    assert_eq!(shown, json!(["Close", "0 23 * * MON-SAT", "Asia/Tokyo"]));
    assert!(timer["dueTime"].as_str().is_some_and(|due| due.ends_with("T14:00:00Z")), "{timer}");

    let run = host.admin.post("/v1/schedules:run", &json!({"name": "Close"})).await.ok();
    let planned: prost_types::Timestamp =
        run["lastRun"]["plannedTime"].as_str().expect("a time").parse().expect("RFC 3339");
    let planned_ms = planned.seconds * 1_000 + i64::from(planned.nanos) / 1_000_000;
    let online = json!({"till": "online"});
    until(host, "Tills/GetClosings", online, "untilMs", json!(planned_ms.to_string())).await;
}

async fn takes_reviews(host: &Host) {
    let rating = |stars: u32| json!({"show": "hamlet", "customer": "ada", "stars": stars});
    call(host, "Reviews/Rate", rating(1)).await.ok();
    let summary = call(host, "Reviews/Rate", rating(5)).await.ok();
    assert_eq!(summary, json!({"ratings": "2", "customers": 1}));
    let mut audience = host.services.lines("/audience/hamlet/ada", &[]).await;
    assert_eq!(line(audience.next().await), json!({"names": ["ada"]}));
}

async fn changes_entities_together(host: &Host) {
    let gift = json!({"customer": "ada", "to": "zoe", "points": 2});
    let refused = call(host, "Wallets/Transfer", gift).await;
    assert_eq!(refused.refused(404, "not_found"), "wallet/zoe: there is no such wallet");
    let rename = async |user: &str, name: &str| {
        call(host, "Users/Rename", json!({"user": user, "name": name})).await
    };
    rename("1", "ada").await.ok();
    assert_eq!(
        rename("2", "ada").await.refused(409, "already_exists"),
        "name/ada: the name is taken"
    );
    rename("1", "countess").await.ok();
    rename("2", "ada").await.ok();
    rename("1", "ada").await.refused(409, "already_exists");
}

async fn refuses_strangers(host: &Host) {
    assert_eq!(call(host, "Wallets/Earn", json!({"customer": "ada"})).await.status, 404);
    call(host, "Wallets/Grant", json!({"customer": "ada"})).await.refused(401, "unauthenticated");
    let close = host.services.send(Method::DELETE, "/wallets/ada", "application/json", "").await;
    assert_eq!(close.refused(403, "permission_denied"), "not your wallet");
}

async fn talks_in_the_foyer(host: &Host) {
    let say = async |socket: &mut Socket, remark: Value| {
        socket.send(Message::text(remark.to_string())).await.expect("sends");
    };
    let hear = async |socket: &mut Socket| line(Some(sockets::next(socket).await.to_string()));
    let mut first = sockets::open(host, "/tickets.Foyers/Join", &[]).await.expect("opens");
    say(&mut first, json!({"show": "hamlet"})).await;
    assert_eq!(hear(&mut first).await["text"], "1 here");
    let mut guest = sockets::open(host, "/site/foyer", &[]).await.expect("is handed over");
    assert_eq!(hear(&mut guest).await["text"], "2 here");
    say(&mut guest, json!({"text": "hello"})).await;
    assert_eq!(hear(&mut first).await, json!({"show": "hamlet", "text": "hello"}));
    say(&mut guest, json!({"text": "bye"})).await;
    assert_eq!(sockets::closed(&mut guest).await.0, 1000);
    assert_eq!(hear(&mut first).await["text"], "guest has left");
}

#[tokio::test]
async fn the_samples_of_the_manual_work_in_every_language() {
    for guest in ["manual", "manual-ts", "manual-py"] {
        eprintln!("with {guest}");
        let (host, mail) = (Host::start().await, Server::empty(None).await);
        let secret = json!({"name": "MAIL_URL", "value": mail.origin});
        host.admin.post("/v1/secrets", &secret).await.ok();
        let file = files::guest(guest);
        let file = file.to_str().expect("a path");
        host.stead(&["deploy", file, "--allow", &mail.origin, "--secret", "MAIL_URL"]).await.ok();
        sells_seats(&host).await;
        books(&host, &mail).await;
        reminds(&host, &mail).await;
        closes_tills(&host).await;
        takes_reviews(&host).await;
        changes_entities_together(&host).await;
        refuses_strangers(&host).await;
        // The manual takes TypeScript's connections from the example `chat`.
        if guest != "manual-ts" {
            talks_in_the_foyer(&host).await;
        }
    }
}
