//! The imports of the guests in this repository.

mod state;

use stead_tests::files;

/// A component contains the names of its imports as plain text.
fn names(guest: &str, interface: &str) -> bool {
    let bytes = std::fs::read(files::guest(guest)).expect("the component can be read");
    bytes.windows(interface.len()).any(|window| window == interface.as_bytes())
}

#[test]
fn only_modules_with_actions_import_the_calls_of_the_host() {
    assert!(names("tck-every-kind", "stead:function/calls"));
    assert!(!names("shopping-cart", "stead:function/calls"));
}

#[test]
fn every_sdk_names_itself_in_a_section_that_old_hosts_can_read() {
    let version = env!("CARGO_PKG_VERSION");
    for (guest, sdk) in [
        ("shopping-cart", "rust"),
        ("shopping-cart-wasip2", "rust"),
        ("shopping-cart-ts", "typescript"),
        ("shopping-cart-py", "python"),
    ] {
        assert!(names(guest, &format!("stead:sdkstead-sdk-{sdk}/{version}")), "{guest}");
    }
}
