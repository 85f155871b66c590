//! Calls the guest `tests/guests/together`, whose commands are atomic, and checks what they leave.

pub mod cycles;
pub mod deals;
pub mod hooks;
pub mod traffic;

use serde_json::{Value, json};
use stead_common::Address;

use crate::client::{Answer, Client};
use crate::endings::text;
use crate::eventually::eventually;

pub const GUEST: &str = "together";
/// With so few, no shard moves once each of two or three nodes has one.
pub const SHARDS: u32 = 4;
/// The code of the guest's rejections.
pub const REJECTED: &str = "out_of_range";

/// The path of a method such as `Lists/Get`.
pub fn path(method: &str) -> String {
    format!("/together.v1.{method}")
}

/// The id of a list in this shard.
pub fn list_in(shard: u32, name: &str) -> String {
    let mut ids = (0..).map(|number| format!("{name}-{number}"));
    ids.find(|id| Address::new("list", id.as_str()).shard(SHARDS).0 == shard).expect("an id")
}

/// The request that appends a word to all these lists. The first is the home.
pub fn addition(word: &str, lists: &[String]) -> Value {
    let others: Vec<_> = lists[1..].iter().map(|id| json!({"id": id, "word": word})).collect();
    json!({"id": lists[0], "word": word, "others": others})
}

pub async fn append(services: &Client, addition: &Value) -> Answer {
    services.post(&path("Lists/Append"), addition).await
}

/// Repeats the method `Get` of a service until the entity responds.
pub async fn get(services: &Client, service: &str, id: &str) -> Value {
    let (path, key) = (path(&format!("{service}/Get")), json!({"id": id}));
    let read = async || services.try_post(&path, &key).await.map_err(|error| format!("{error:?}"));
    eventually(&format!("{service} {id} responds"), read).await
}

/// The words of each list, with a space after each word.
pub async fn words(services: &Client, lists: &[String]) -> Vec<String> {
    let mut all = Vec::new();
    for id in lists {
        all.push(text(&get(services, "Lists", id).await));
    }
    all
}
