//! Tests get other versions of this guest by writing a name over the dashes in the component, which saves a build for each.

const VARIANT: &str = "variant=---------";

pub fn is(name: &str) -> bool {
    std::hint::black_box(VARIANT).contains(name)
}
