//! Has lld do less for a debug build, which is linked again after every change.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is = |name, value| std::env::var(name).is_ok_and(|found| found == value);
    // Rust links with lld on this target.
    if is("PROFILE", "debug") && is("TARGET", "x86_64-unknown-linux-gnu") {
        // No search for unused code or equal strings, no hash of the file, and no relocations for a random address.
        println!("cargo::rustc-link-arg-bins=-Wl,--no-gc-sections,-O0,--build-id=none");
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}
