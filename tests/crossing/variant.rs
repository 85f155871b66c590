//! The versions of the guest, which are made by writing over names in its component.

use memchr::memmem;
use stead_tests::{Host, files};

#[derive(Clone, Copy)]
pub enum Variant {
    Usual,
    /// It adds the service `Audits`, which its sinks call.
    Newer,
    /// It has all services, but no method that takes a piece.
    Older,
    /// It has only the services that cause work.
    Bare,
}

/// In a descriptor, a method's name stands between its length and the type of its request.
const OLDER_NAMES: [(&str, &str); 8] = [
    ("\x04Take\x12", "\x04Grab\x12"),
    ("\x09TakePaced\x12", "\x09GrabPaced\x12"),
    ("\x05Nudge\x12", "\x05Shake\x12"),
    ("\x0aNudgePaced\x12", "\x0aShakePaced\x12"),
    ("\x07Execute\x12", "\x07Perform\x12"),
    ("\x04Read\x12\x12.crossing.v1.Piece", "\x04Scan\x12\x12.crossing.v1.Tally"),
    ("plain-v2", "plain-v1"),
    ("paced-v2", "paced-v1"),
];

impl Variant {
    /// Returns the digest.
    pub async fn upload(self, host: &Host) -> String {
        let replacements: &[(&str, &str)] = match self {
            Self::Usual => &[],
            Self::Newer => &[("variant=-----", "variant=newer")],
            Self::Older => &OLDER_NAMES,
            Self::Bare => &[("variant=-----", "variant=bare-")],
        };
        let mut bytes = std::fs::read(files::guest("crossing")).expect("the guest is read");
        for (old, new) in replacements {
            let starts: Vec<_> = memmem::find_iter(&bytes, old.as_bytes()).collect();
            assert!(!starts.is_empty(), "the guest does not contain {old:?}");
            for start in starts {
                bytes[start..start + old.len()].copy_from_slice(new.as_bytes());
            }
        }
        let uploaded = host.upload_bytes(bytes).await.ok();
        uploaded["digest"].as_str().expect("a digest").to_owned()
    }
}

/// Fills the cache. Otherwise each of the hosts that start together would compile the guest.
pub async fn compile_all() {
    let host = Host::start().await;
    for variant in [Variant::Usual, Variant::Newer, Variant::Older, Variant::Bare] {
        variant.upload(&host).await;
    }
}

#[tokio::test]
async fn the_host_takes_every_variant() {
    compile_all().await;
}
