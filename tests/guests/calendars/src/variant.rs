//! Tests get other versions of this guest by writing a name over the dashes in the component, which saves a build for each.

use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_to_vec;
use stead_sdk::service::Service;

const VARIANT: &str = "variant=-------";

/// What each variant replaces in the descriptors.
const CHANGES: [(&str, &[u8], &[u8]); 3] = [
    ("later", b"30 2 * * *", b"45 4 * * *"),
    ("never", b"30 2 * * *", b"0 2 31 4 *"),
    // The tag of `(stead.cron)` becomes that of the option 261784, far from the numbers that Stead uses.
    ("without", b"\xc2\xe9\x18", b"\xc2\xe9\x7f"),
];

pub fn of<E>(service: Service<E>) -> Service<E> {
    let change = CHANGES.iter().find(|(name, ..)| std::hint::black_box(VARIANT).contains(name));
    let Some((_, old, new)) = change else { return service };
    let mut bytes = decompress_to_vec(service.descriptors).expect("stead-build has deflated them");
    while let Some(at) = bytes.windows(old.len()).position(|part| part == *old) {
        bytes[at..at + old.len()].copy_from_slice(new);
    }
    Service { descriptors: compress_to_vec(&bytes, 1).leak(), ..service }
}
