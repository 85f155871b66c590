//! The rate and concurrency that a method declares, with `(stead.limit)` or `(stead.service_limit)`.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use prost_reflect::{DynamicMessage, MethodDescriptor};
use sha2::{Digest as _, Sha256};

use crate::claimed_field::ClaimedField;
use crate::connection_method::is_connection;
use crate::limits::{RATE_PERIOD_MAX, RATE_PERIOD_MIN, RATES_PER_LIMIT_MAX};
use crate::{Kind, descriptor, wire};
use stead_common::text;

/// Of methods and of services.
const LIMIT_OPTION: u32 = 50850;

/// The longest first, in milliseconds.
const UNITS: [(&str, u64); 5] =
    [("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1_000), ("ms", 1)];

#[derive(Debug)]
pub struct MethodLimit {
    pub declared: Arc<DeclaredLimit>,
    field: Option<ClaimedField>,
}

/// Equal for the methods that share it.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DeclaredLimit {
    /// `package.Service/Method`, or the name of the service.
    pub name: Arc<str>,
    /// Their periods differ.
    pub rates: Vec<CallRate>,
    pub concurrency: Option<u32>,
    /// Empty if all calls count together.
    pub by: String,
    pub from_start: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallRate {
    pub calls: u32,
    pub period_ms: u64,
}

/// Names the calls that count together. It is stored in place of the field's value, which may be personal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LimitKey(u64);

#[derive(Clone, PartialEq, Message)]
pub(crate) struct LimitOption {
    #[prost(string, repeated, tag = "1")]
    rate: Vec<String>,
    #[prost(uint32, optional, tag = "2")]
    concurrency: Option<u32>,
    #[prost(string, tag = "3")]
    by: String,
    #[prost(bool, tag = "4")]
    from_start: bool,
    #[prost(string, repeated, tag = "5")]
    pub per_caller: Vec<String>,
    #[prost(string, repeated, tag = "6")]
    pub per_address: Vec<String>,
}

impl LimitOption {
    fn is_only_for_clients(&self) -> bool {
        let rest = Self { per_caller: Vec::new(), per_address: Vec::new(), ..self.clone() };
        rest != *self && rest == Self::default()
    }
}

impl MethodLimit {
    /// The error is a sentence without the method's name.
    pub(crate) fn of(
        method: &MethodDescriptor,
        kind: Kind,
        is_document: bool,
    ) -> Result<Option<Self>, String> {
        let service = method.parent_service();
        let [own, shared] = [read(&method.options())?, read(&service.options())?]
            .map(|option| option.filter(|it| !it.is_only_for_clients()));
        let (option, written, name) = match (own, shared) {
            (None, None) => return Ok(None),
            (Some(own), None) => {
                (own, "(stead.limit)", format!("{}/{}", service.full_name(), method.name()))
            }
            (None, Some(_)) if kind != Kind::Action => {
                return Err("only actions can have a (stead.service_limit) with a rate or concurrency; give each method its own (stead.limit)".into());
            }
            (None, Some(shared)) => (shared, "(stead.service_limit)", service.full_name().into()),
            (Some(_), Some(_)) => {
                return Err("it has a (stead.limit), and its service a (stead.service_limit); remove one, or move the method to another service".into());
            }
        };
        if let Some(which) = uncountable(method, kind, is_document) {
            return Err(format!(
                "{which} cannot have a (stead.limit) with a rate or concurrency; remove it, or declare it on an action that calls the function"
            ));
        }
        if kind == Kind::Action && method.is_client_streaming() && !option.by.is_empty() {
            let by = &option.by;
            return Err(format!("in {written}, by cannot be {by:?}, because its request streams"));
        }
        Self::new(method, name, option).map(Some).map_err(|fault| format!("in {written}, {fault}"))
    }

    fn new(method: &MethodDescriptor, name: String, option: LimitOption) -> Result<Self, String> {
        let LimitOption { rate, concurrency, by, from_start, .. } = option;
        if rate.is_empty() && concurrency.is_none() && !by.is_empty() {
            return Err("by needs a rate or a concurrency; add one, or leave it out".into());
        }
        if concurrency == Some(0) {
            return Err("concurrency is 0, so no call could run; raise it, or leave it out".into());
        }
        if rate.is_empty() && concurrency.is_none() {
            return Err("nothing is limited; add a rate such as \"5/s\", or a concurrency".into());
        }
        if rate.is_empty() && from_start {
            return Err("from_start needs a rate; add one, or leave it out".into());
        }
        let rates = CallRate::parse_all(&rate)?;
        let field = (!by.is_empty()).then(|| ClaimedField::new(method, &by)).transpose();
        let field = field.map_err(|fault| format!("by cannot be {by:?}, because {fault}"))?;
        let declared = DeclaredLimit { name: name.into(), rates, concurrency, by, from_start };
        Ok(Self { declared: Arc::new(declared), field })
    }

    /// Requests whose field is empty or cannot be read count together.
    pub fn key(&self, payload: &[u8]) -> LimitKey {
        let value = self.field.as_ref().and_then(|field| field.read(payload)).unwrap_or_default();
        let hash = Sha256::digest(format!("{}\0{value}", self.declared.name));
        LimitKey(hash.iter().take(8).fold(0, |key, byte| key << 8 | u64::from(*byte)))
    }

    /// A warning for a concurrency on a START method, whose call ends as soon as the workflow has begun.
    pub fn idle_concurrency(&self, method: &MethodDescriptor) -> Option<String> {
        let is_start = descriptor::workflow_role(method) == descriptor::WorkflowRole::Start;
        (is_start && self.declared.concurrency.is_some()).then(|| {
            format!(
                "the concurrency of {} limits its calls, but not the workflows that are running; declare it on the \
                 methods that their steps call",
                self.declared.name
            )
        })
    }
}

/// Names a method whose calls are not one command each.
fn uncountable(method: &MethodDescriptor, kind: Kind, is_document: bool) -> Option<&'static str> {
    let streams =
        method.is_server_streaming() || method.output().full_name() == "stead.stream.v1.Stream";
    match kind {
        Kind::Action => None,
        Kind::View => Some("a method of a view"),
        _ if is_connection(method, Some(kind)) => None,
        _ if streams => Some("a stream of an entity"),
        _ if descriptor::is_cacheable(method) => Some("a (stead.cacheable) method"),
        _ if descriptor::is_until_ended(method) => Some("a (stead.until_ended) method"),
        _ => is_document.then_some("a (stead.document) method"),
    }
}

pub(crate) fn read(options: &DynamicMessage) -> Result<Option<LimitOption>, String> {
    let mut option = None;
    for part in wire::parts(&options.encode_to_vec(), LIMIT_OPTION) {
        let merged = option.get_or_insert_with(LimitOption::default).merge(part);
        merged.map_err(|error| format!("its stead.Limit cannot be read: {error}"))?;
    }
    Ok(option)
}

impl CallRate {
    pub(crate) fn parse_all(written: &[String]) -> Result<Vec<Self>, String> {
        if written.len() > RATES_PER_LIMIT_MAX {
            return Err(format!(
                "there are {} rates; keep at most {RATES_PER_LIMIT_MAX}",
                written.len()
            ));
        }
        let mut rates: Vec<Self> = Vec::new();
        for text in written {
            let rate = Self::parse(text)?;
            if let Some(other) = rates.iter().find(|it| it.period_ms == rate.period_ms) {
                return Err(format!("the rates {other} and {rate} have the same period; keep one"));
            }
            rates.push(rate);
        }
        Ok(rates)
    }

    fn parse(written: &str) -> Result<Self, String> {
        let parsed = written.split_once('/').and_then(|(calls, period)| {
            let (count, unit) = period.split_at(period.find(char::is_alphabetic)?);
            let count = if count.trim().is_empty() { 1 } else { count.trim().parse().ok()? };
            let (_, unit_ms) = UNITS.into_iter().find(|(name, _)| *name == unit.trim())?;
            let calls = calls.trim().parse().ok().filter(|calls| *calls > 0)?;
            Some(Self { calls, period_ms: unit_ms.saturating_mul(count) })
        });
        let Some(rate) = parsed else {
            return Err(format!(
                "the rate {written:?} must be like \"5/s\" or \"100/15min\", with whole numbers from 1 and the unit ms, s, min, h or d"
            ));
        };
        if !(RATE_PERIOD_MIN..=RATE_PERIOD_MAX).contains(&Duration::from_millis(rate.period_ms)) {
            let [least, most] = [RATE_PERIOD_MIN, RATE_PERIOD_MAX].map(text::duration);
            return Err(format!("the period of the rate {written:?} must be {least} to {most}"));
        }
        Ok(rate)
    }
}

impl fmt::Display for CallRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = UNITS.into_iter().find(|(_, ms)| self.period_ms.is_multiple_of(*ms));
        let (unit, unit_ms) = whole.unwrap_or(("ms", 1));
        match self.period_ms / unit_ms {
            1 => write!(f, "{}/{unit}", self.calls),
            count => write!(f, "{}/{count}{unit}", self.calls),
        }
    }
}

impl fmt::Display for DeclaredLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts: Vec<_> = self.rates.iter().map(CallRate::to_string).collect();
        parts.extend(self.concurrency.map(|calls| format!("{calls} at once")));
        parts.extend((!self.by.is_empty()).then(|| format!("by {}", self.by)));
        f.write_str(&parts.join(", "))
    }
}

impl fmt::Display for LimitKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Method, testing, validate};

    fn checked(kind: &str, service: &str) -> Result<Vec<Arc<Method>>, String> {
        let source = format!(
            r#"syntax = "proto3"; import "stead/options.proto";
            message R {{ string id = 1 [(stead.entity_key) = true]; }} message Q {{ string id = 2; }}
            service S {{ {service} }}"#
        );
        let description = testing::describe_as(kind, source.leak(), &[("S", "s")]);
        let checked = validate::check(&description).map_err(|faults| faults.join("\n"))?;
        Ok(checked.entity_types[0].methods.values().cloned().collect())
    }

    #[test]
    fn the_methods_of_a_service_share_its_limit_for_each_value() {
        let service =
            "option (stead.service_limit) = { rate: ['5/s', '9 / 120 s'] concurrency: 2 by: 'id' };
            rpc A(R) returns (R); rpc B(Q) returns (stream R);";
        let methods = checked("action", service).unwrap();
        let [a, b] = [0, 1].map(|place| methods[place].limit.as_ref().unwrap());
        assert_eq!(a.declared.to_string(), "5/s, 9/2min, 2 at once, by id");
        assert_eq!(a.key(b"\x0a\x01x"), b.key(b"\x12\x01x"));
        assert_ne!(a.key(b"\x0a\x01x"), a.key(b"\x0a\x01y"));
        assert_eq!(a.key(b""), a.key(b"\xff"));
    }

    #[test]
    fn a_limit_that_cannot_hold_is_refused_with_its_field() {
        let run =
            |fields| format!("rpc Run(R) returns (R) {{ option (stead.limit) = {{ {fields} }}; }}");
        for (fields, reason) in [
            ("", "nothing is limited"),
            ("rate: '5/s' concurrency: 0", "concurrency is 0"),
            ("concurrency: 1 from_start: true", "from_start needs a rate"),
            ("rate: '5'", "must be like"),
            ("rate: '0/s'", "must be like"),
            ("rate: '0.5/s'", "must be like"),
            ("rate: '5/m'", "must be like"),
            ("rate: '5/0s'", "must be 10 ms to 31 d"),
            ("rate: '5/9999999999999999d'", "must be 10 ms to 31 d"),
            ("rate: ['5/min', '6/60s']", "5/min and 6/min have the same period"),
            ("rate: ['1/s', '2/3s', '3/min', '4/h', '5/d']", "there are 5 rates"),
            ("rate: '5/s' by: 'tenant'", "R has no field \"tenant\""),
        ] {
            let faults = checked("action", &run(fields)).err().unwrap();
            assert!(
                faults.starts_with("S.Run: in (stead.limit), ") && faults.contains(reason),
                "{faults}"
            );
        }
        let good = run("rate: '5/s'");
        assert!(checked("value", &good).unwrap()[0].limit.is_some());
        for (service, reason) in [
            (
                "option (stead.service_limit).rate = '5/s'; rpc A(R) returns (R);".into(),
                "only actions can have",
            ),
            (good.replace("returns (R)", "returns (stream R)"), "a stream of an entity cannot"),
            (
                good.replace("option", "option (stead.cacheable) = true; option"),
                "(stead.cacheable) method cannot",
            ),
        ] {
            assert!(checked("value", &service).err().unwrap().contains(reason), "{service}");
        }
        let both = format!("option (stead.service_limit).concurrency = 1; {good}");
        assert!(checked("action", &both).err().unwrap().contains("remove one"));
    }
}
