//! Random transfers, checkouts and renames among few entities, and the audit of what they have left.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::get;
use crate::host::Host;
use crate::rng::Rng;

/// What each account and stock of the guest begins with.
const OPENING: i64 = 20;
/// Of each type. There are half as many users, so that some names are free.
const ENTITIES: u64 = 6;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Trade {
    Bank,
    Checkout,
    Renames,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fate {
    Done,
    Rejected,
    /// A retry was rejected, which leaves no receipt. So an earlier attempt may have come later.
    Unknown,
}

/// The service and the number of an entity, and the amount that it gets.
type Posting = (&'static str, u64, i64);

#[derive(Clone, Debug)]
pub struct Deal {
    pub method: &'static str,
    pub body: Value,
    /// It is unique, and also the idempotency key.
    pub token: String,
    pub fate: Fate,
    trade: Trade,
    /// Sorted.
    postings: Vec<Posting>,
}

impl Deal {
    pub fn settle(&mut self, is_done: bool, was_repeated: bool) {
        self.fate = match (is_done, was_repeated) {
            (true, _) => Fate::Done,
            (false, false) => Fate::Rejected,
            (false, true) => Fate::Unknown,
        };
    }
}

impl Trade {
    pub const ALL: [Self; 3] = [Self::Bank, Self::Checkout, Self::Renames];

    pub fn deal(self, token: String, rng: &mut Rng) -> Deal {
        let home = rng.below(ENTITIES);
        let moved = |[from, to]: [&'static str; 2], others: Vec<u64>, amount: i64| {
            let ids: Vec<_> = others.iter().map(u64::to_string).collect();
            let mut postings: Vec<_> = others.iter().map(|id| (to, *id, amount)).collect();
            postings.push((from, home, -amount * ids.len() as i64));
            postings.sort_unstable();
            let id = home.to_string();
            (json!({"id": id, "token": token, "amount": amount, "others": ids}), postings)
        };
        let (method, (body, postings)) = match self {
            Self::Bank => {
                let other = vec![(home + 1 + rng.below(ENTITIES - 1)) % ENTITIES];
                ("Accounts/Transfer", moved(["Accounts"; 2], other, rng.below(41) as i64 - 20))
            }
            // Lines may have the same item. Some buyers return items, so stocks sell out again and again.
            Self::Checkout => {
                let lines = (0..=rng.below(4)).map(|_| rng.below(ENTITIES)).collect();
                ("Buyers/Checkout", moved(["Buyers", "Stocks"], lines, rng.below(18) as i64 - 12))
            }
            Self::Renames => {
                let (user, name) = (home / 2, rng.below(ENTITIES).to_string());
                let body = json!({"id": user.to_string(), "to": name, "tokens": [token]});
                ("Users/Rename", (body, vec![("Users", user, 0)]))
            }
        };
        Deal { method, body, token, fate: Fate::Unknown, trade: self, postings }
    }

    /// Returns what is wrong. No deal may be under way.
    pub async fn audit(self, host: &Host, deals: &[Deal]) -> Vec<String> {
        let mut books = Books::default();
        match self {
            Self::Bank => books.read_counters(host, &["Accounts"]).await,
            Self::Checkout => books.read_counters(host, &["Buyers", "Stocks"]).await,
            Self::Renames => books.read_names(host).await,
        }
        let Books { mut postings, mut faults } = books;
        for deal in deals.iter().filter(|deal| deal.trade == self) {
            let stored = postings.remove(&deal.token).unwrap_or_default();
            let is_whole = stored == deal.postings && deal.fate != Fate::Rejected;
            let is_absent = stored.is_empty() && deal.fate != Fate::Done;
            if !is_whole && !is_absent {
                faults.push(format!("{} has left {stored:?}: {deal:?}", deal.token));
            }
        }
        faults.extend(postings.keys().map(|token| format!("{token} is stored, and was not sent")));
        faults
    }
}

#[derive(Default)]
struct Books {
    /// By token. Entities are read in their order, so these are sorted.
    postings: BTreeMap<String, Vec<Posting>>,
    faults: Vec<String>,
}

impl Books {
    fn post(&mut self, token: &Value, posting: Posting) {
        self.postings.entry(token.as_str().expect("a token").into()).or_default().push(posting);
    }

    async fn read_counters(&mut self, host: &Host, services: &[&'static str]) {
        let amount = |entry: &Value| entry["amount"].as_f64().unwrap_or_default() as i64;
        for (service, id) in services.iter().flat_map(|it| (0..ENTITIES).map(move |id| (*it, id))) {
            let (state, mut sum) =
                (amount(&get(&host.services, service, &id.to_string()).await), 0);
            for event in host.events(&format!("together.v1.{service}"), &id.to_string()).await {
                let entry = &event["json"];
                self.post(&entry["token"], (service, id, amount(entry)));
                sum += amount(entry);
                if OPENING + sum < 0 {
                    self.faults.push(format!("{service} {id} is below 0 after {entry}"));
                }
            }
            if state != sum {
                self.faults.push(format!("{service} {id} has {state}, and its journal {sum}"));
            }
        }
    }

    async fn read_names(&mut self, host: &Host) {
        let link = |state: &Value| state["to"].as_str()?.parse::<u64>().ok();
        let (mut used, mut claimed) = (Vec::new(), Vec::new());
        for id in 0..ENTITIES {
            let user = get(&host.services, "Users", &id.to_string()).await;
            for token in user["tokens"].as_array().into_iter().flatten() {
                self.post(token, ("Users", id, 0));
            }
            used.extend(link(&user).map(|name| (name, id)));
            let name = get(&host.services, "Names", &id.to_string()).await;
            claimed.extend(link(&name).map(|user| (id, user)));
        }
        used.sort_unstable();
        if used != claimed {
            self.faults.push(format!("names are used as {used:?}, and claimed as {claimed:?}"));
        }
    }
}
