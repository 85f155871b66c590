//! The SDK that a module was built with. SDKs and hosts are released together, under the same version.

use wasmparser::{Parser, Payload};

use crate::failure::ModuleError;
use crate::limits;
use stead_common::text;

/// The custom section with the name and the version of the SDK: `stead-sdk-rust/0.1.0`.
pub(crate) const SECTION: &str = "stead:sdk";
/// How the names of SDKs begin that have the version of a host.
const OURS: &str = "stead-sdk-";
const HOST: &str = env!("CARGO_PKG_VERSION");

/// The same refusal, unless the module needs a newer host.
pub(crate) fn explained(refusal: ModuleError, module: &[u8]) -> ModuleError {
    let does = match &refusal {
        ModuleError::WrongVersion { found } => format!("implements stead:function@{found}"),
        ModuleError::ImportNotGranted { import } => format!("imports {import}"),
        // The component is valid, but its imports are not those of the contract.
        ModuleError::Invalid { .. } => "imports functions that this host does not have".to_owned(),
        _ => return refusal,
    };
    match needs_newer_host(&sdk(module), &does) {
        Some(reason) => ModuleError::NeedsNewerHost { reason },
        None => refusal,
    }
}

/// If the SDK is newer than this host: a sentence that names both, and says what the module does that the host does
/// not know.
pub fn needs_newer_host(sdk: &str, does: &str) -> Option<String> {
    let sdk = text::printable(sdk, limits::SDK_NAME_BYTES_MAX);
    let (name, version) = sdk.split_once('/')?;
    let is_newer = name.starts_with(OURS) && numbers(version) > numbers(HOST);
    is_newer.then(|| {
        format!(
            "the module needs a newer host than stead {HOST}: it was built with {name} {version} and {does}; update \
             the host to {version} or later"
        )
    })
}

/// Whether it is one of our SDKs from before handlers announced their effects to the host.
pub fn lacks_announcements(sdk: &str) -> bool {
    is_before(sdk, "0.3.0")
}

/// Whether it is one of our SDKs that would take the times of events for an unknown event.
pub fn lacks_event_times(sdk: &str) -> bool {
    is_before(sdk, "0.4.0")
}

fn is_before(sdk: &str, release: &str) -> bool {
    let Some((name, version)) = sdk.split_once('/') else { return false };
    name.starts_with(OURS) && numbers(version) < numbers(release)
}

/// Whether its programs are data in the memory of an interpreter.
pub(crate) fn is_interpreted(sdk: &str) -> bool {
    sdk.starts_with("stead-sdk-typescript/") || sdk.starts_with("stead-sdk-python/")
}

/// None if it is no version.
fn numbers(version: &str) -> Option<Vec<u32>> {
    let release = version.split(['-', '+']).next()?;
    release.split('.').map(|number| number.parse().ok()).collect()
}

/// Empty if the module does not say it.
pub(crate) fn sdk(module: &[u8]) -> String {
    let mut sections = Parser::new(0).parse_all(module).map_while(Result::ok);
    let found = sections.find_map(|payload| match payload {
        Payload::CustomSection(section) if section.name() == SECTION => Some(section.data()),
        _ => None,
    });
    let found = found.unwrap_or_default();
    let kept = &found[..found.len().min(limits::SDK_NAME_BYTES_MAX)];
    String::from_utf8_lossy(kept).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{Guest, engine, load, with_section};

    /// What the host says about a guest of a newer SDK.
    fn refusal(guest: Guest) -> String {
        let module = with_section(guest.component(), SECTION, "stead-sdk-rust/99.1.0-rc.1");
        load(&engine(), module).err().expect("it is refused").to_string()
    }

    #[test]
    fn a_module_that_needs_a_newer_host_is_told_so_with_both_versions() {
        let queues = Guest::acting().replacing("calls", "queues");
        let functions = Guest::acting().replacing("receive", "obtain");
        for (guest, does) in [
            (Guest::new().replacing("@0.1.0", "@0.2.0"), "implements stead:function@0.2.0"),
            (queues, "imports stead:function/queues@0.1.0"),
            (functions, "imports functions that this host does not have"),
        ] {
            let expected = format!(
                "the module needs a newer host than stead {HOST}: it was built with stead-sdk-rust 99.1.0-rc.1 and \
                 {does}; update the host to 99.1.0-rc.1 or later"
            );
            assert_eq!(refusal(guest), expected);
        }
    }

    #[test]
    fn other_modules_are_refused_as_before() {
        let module = Guest::new().replacing("@0.1.0", "@0.2.0").component();
        let wrong = || ModuleError::WrongVersion { found: "0.2.0".into() };
        for sdk in
            [&format!("stead-sdk-rust/{HOST}"), "stead-sdk-rust/0.0.9", "mine/99.0.0", "\u{1b}"]
        {
            let module = with_section(module.clone(), SECTION, sdk);
            assert_eq!(explained(wrong(), &module), wrong(), "{sdk}");
        }
        assert_eq!(explained(wrong(), &module), wrong());
        assert_eq!(explained(ModuleError::Empty, b""), ModuleError::Empty);
    }

    #[test]
    fn versions_are_compared_by_their_numbers() {
        assert!(numbers("0.10.0") > numbers("0.9.9"));
        assert!(numbers("1.0.0-rc.1") > numbers("0.9.9"));
        assert_eq!(numbers("next"), None);
    }
}
