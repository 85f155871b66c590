//! The properties that a module declares in its custom section `stead:properties`, as words between spaces.
//!
//! They decide how the module is compiled, so they cannot be part of its description, which only compiled code gives.

#[cfg(test)]
mod tests;

use wasmparser::{Parser, Payload};

use crate::failure::ModuleError;
use crate::{limits, sdk};
use stead_common::text;

pub const SECTION: &str = "stead:properties";

const STATE_CHECKS: &str = "state-checks";
const GUARD_REGIONS: &str = "guard-regions";
const COMPUTE: &str = "compute";
const EVENT_TIMES: &str = "event-times";
const EVENT_CLOCK: &str = "event-clock";

/// The ways in which a module asks to be compiled, called and checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ModuleProperties {
    /// No compiler keeps a handler from changing the state, so twins compare the fields of its entities.
    pub has_state_checks: bool,
    /// Its code is compiled without bounds checks. That suits a module with few instances.
    pub has_guard_regions: bool,
    /// It has only actions, which are never replayed, so its results may depend on the processor. It also gets guard regions.
    pub computes: bool,
    /// Each list of events ends with a message that has their times.
    pub has_event_times: bool,
    /// The events of a call have one time, which the clocks of WASI show.
    pub has_event_clock: bool,
}

impl ModuleProperties {
    /// None if the module has no such section. The sections of all its parts add up.
    pub(crate) fn declared(module: &[u8]) -> Result<Option<Self>, ModuleError> {
        let mut declared: Option<Self> = None;
        for payload in Parser::new(0).parse_all(module).map_while(Result::ok) {
            if let Payload::CustomSection(section) = payload
                && section.name() == SECTION
            {
                declared.get_or_insert_default().add(&String::from_utf8_lossy(section.data()))?;
            }
        }
        Ok(declared)
    }

    /// The properties of a module that declares none.
    pub(crate) fn of_sdk(name: &str) -> Self {
        let is_interpreted = sdk::is_interpreted(name);
        Self {
            has_state_checks: is_interpreted,
            has_guard_regions: is_interpreted,
            ..Self::default()
        }
    }

    /// Whether `apply` and `update` may read the clock.
    pub fn sees_event_time(self) -> bool {
        self.has_event_times || self.has_event_clock
    }

    /// Declares these properties in a component.
    pub fn append_to(self, component: &mut Vec<u8>) {
        let mut words = Vec::new();
        if self.has_state_checks {
            words.push(STATE_CHECKS);
        }
        if self.has_guard_regions {
            words.push(GUARD_REGIONS);
        }
        if self.computes {
            words.push(COMPUTE);
        }
        if self.has_event_times {
            words.push(EVENT_TIMES);
        }
        if self.has_event_clock {
            words.push(EVENT_CLOCK);
        }
        append_section(component, SECTION, words.join(" ").as_bytes());
    }

    fn add(&mut self, words: &str) -> Result<(), ModuleError> {
        for word in words.split_whitespace() {
            match word {
                STATE_CHECKS => self.has_state_checks = true,
                GUARD_REGIONS => self.has_guard_regions = true,
                COMPUTE => self.computes = true,
                EVENT_TIMES => self.has_event_times = true,
                EVENT_CLOCK => self.has_event_clock = true,
                _ => return Err(unknown(word)),
            }
        }
        Ok(())
    }
}

/// Adds a custom section at the end of a component.
pub fn append_section(component: &mut Vec<u8>, name: &str, content: &[u8]) {
    // Protobuf's varint is WebAssembly's LEB128.
    let mut section = Vec::new();
    prost::encoding::encode_varint(name.len() as u64, &mut section);
    section.extend(name.as_bytes());
    section.extend(content);
    component.push(0);
    prost::encoding::encode_varint(section.len() as u64, component);
    component.extend(section);
}

fn unknown(word: &str) -> ModuleError {
    let word = text::printable(word, limits::SDK_NAME_BYTES_MAX);
    ModuleError::Invalid {
        reason: format!(
            "its section {SECTION} has the word `{word}`, but this host knows only {STATE_CHECKS}, {GUARD_REGIONS}, \
             {COMPUTE}, {EVENT_TIMES} and {EVENT_CLOCK}; correct the word, or update the host"
        ),
    }
}
