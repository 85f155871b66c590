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
