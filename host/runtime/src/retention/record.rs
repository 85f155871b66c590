//! What the store remembers of retention as a whole.

use std::collections::BTreeMap;

use stead_common::JournalName;
use stead_journal::{Journal, StoreError};
use stead_registry::host_record::{HostRecord, RecordKey};
use stead_registry::{Keep, Live, Service};

/// Earlier releases have their rules as text, under the tag 3.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RetentionRecord {
    /// The one scan of all entities, which finds the deletions and forks of earlier releases, has finished.
    #[prost(bool, tag = "1")]
    pub has_scanned_entities: bool,
    /// The revision whose types are surveyed.
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    /// When all of them are surveyed once more; 0 if never.
    #[prost(uint64, tag = "4")]
    pub again_ms: u64,
    #[prost(string, tag = "5")]
    pub log_file: String,
    /// By this the file is known again after its directory was renamed.
    #[prost(string, tag = "6")]
    pub log_identity: String,
    /// Of each journal that expires or is trimmed, how.
    #[prost(btree_map = "string, message", tag = "7")]
    pub rules: BTreeMap<String, RetentionRule>,
    /// The journals that have had durable streams. Readers keep their offsets, so their numbers never begin again.
    #[prost(string, repeated, tag = "8")]
    streams: Vec<String>,
    /// When the expiries that earlier releases have stored get their marks next.
    #[prost(uint64, tag = "9")]
    pub marks_due_ms: u64,
    /// A time that nodes have used before it was confirmed, and the confirmed time then. 0 if there is none.
    #[prost(uint64, tag = "10")]
    pub unconfirmed_ms: u64,
    #[prost(uint64, tag = "11")]
    pub confirmed_ms: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct RetentionRule {
    #[prost(uint64, optional, tag = "1")]
    expire_after_ms: Option<u64>,
    /// That of a canary's module, or else the same.
    #[prost(uint64, optional, tag = "2")]
    new_expire_after_ms: Option<u64>,
    #[prost(uint64, optional, tag = "3")]
    keep_events: Option<u64>,
    #[prost(uint64, optional, tag = "4")]
    keep_for_ms: Option<u64>,
}

impl RetentionRecord {
    pub async fn read(journal: &Journal) -> Result<HostRecord<'static, Self>, StoreError> {
        HostRecord::read(journal, RecordKey::Retention).await
    }

    pub fn note_streams(&mut self, live: &Live) {
        for service in live.services.values() {
            if (service.has_durable_streams() || newest(live, service).has_durable_streams())
                && !self.has_had_streams(&service.journal)
            {
                self.streams.push(service.journal.to_string());
            }
        }
    }

    pub fn has_had_streams(&self, journal: &JournalName) -> bool {
        self.streams.iter().any(|it| it == journal.as_str())
    }
}

impl RetentionRule {
    pub fn of(live: &Live, service: &Service) -> Self {
        let [expire_after_ms, new_expire_after_ms] = [service, newest(live, service)]
            .map(|it| Some(it.lifetime.expire_after?.as_millis() as u64));
        let (keep_events, keep_for_ms) = match service.lifetime.keep {
            Some(Keep::Newest(count)) => (Some(count), None),
            Some(Keep::For(age)) => (None, Some(age.as_millis() as u64)),
            None => (None, None),
        };
        Self { expire_after_ms, new_expire_after_ms, keep_events, keep_for_ms }
    }
}

/// The code that a canary has for a service, or else the service itself.
pub fn newest<'a>(live: &'a Live, service: &'a Service) -> &'a Service {
    live.canary.as_ref().and_then(|it| it.by_journal(&service.journal)).map_or(service, |it| it)
}
