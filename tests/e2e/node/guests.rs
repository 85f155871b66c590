//! The imports of the guests in this repository.

use stead_tests::files;

/// A component contains the names of its imports as plain text.
pub fn names(guest: &str, interface: &str) -> bool {
    let bytes = std::fs::read(files::guest(guest)).expect("the component can be read");
    bytes.windows(interface.len()).any(|window| window == interface.as_bytes())
}

#[test]
fn only_modules_with_actions_import_the_calls_of_the_host() {
    assert!(names("tck-every-kind", "stead:function/calls"));
    assert!(!names("shopping-cart", "stead:function/calls"));
}
