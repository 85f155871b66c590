//! The comments of a module's .proto files.

use wasmparser::{Parser, Payload};

use crate::limits::COMMENTS_BYTES_MAX;

/// The custom sections with `FileDescriptorSet`s that have nothing but names and source code info. Instances do not have
/// them in their memory.
pub(crate) const SECTION: &str = "stead:comments";

/// All such sections of a valid module, joined. Those that would exceed the limit are left out.
pub fn comments(module: &[u8]) -> Vec<u8> {
    let mut found = Vec::new();
    for payload in Parser::new(0).parse_all(module).map_while(Result::ok) {
        if let Payload::CustomSection(section) = payload
            && section.name() == SECTION
            && found.len() + section.data().len() <= COMMENTS_BYTES_MAX
        {
            found.extend_from_slice(section.data());
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{Guest, with_section};

    #[test]
    fn sections_are_joined_and_others_left_out() {
        let module = with_section(Guest::new().component(), SECTION, "one");
        let module = with_section(with_section(module, "stead:other", "x"), SECTION, "two");
        assert_eq!(comments(&module), b"onetwo");
        assert_eq!(comments(b"\0asm"), b"");
    }
}
