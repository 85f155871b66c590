//! The custom sections that the SDKs write.

use crate::node::guests::names;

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

#[test]
fn interpreters_declare_their_properties() {
    for guest in ["shopping-cart-ts", "shopping-cart-py"] {
        assert!(names(guest, "stead:propertiesstate-checks guard-regions"), "{guest}");
    }
}

#[test]
fn rust_has_vector_instructions_but_no_relaxed_ones() {
    // The linker lists them in the section `target_features`.
    assert!(names("shopping-cart", "simd128"));
    assert!(!names("shopping-cart", "relaxed-simd"));
}
