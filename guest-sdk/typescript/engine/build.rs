//! Tells the linker of the imports that are not in the contract.

fn main() {
    let dir = env!("CARGO_MANIFEST_DIR");
    println!("cargo::rerun-if-changed=wasi.wit");
    println!("cargo::rustc-link-arg=--component-type={dir}/wasi.wit");
    println!("cargo::rerun-if-changed=library.wat");
    for library in ["text", "crypto", "intl", "zones", "collator"] {
        println!("cargo::rustc-link-arg=--adapt=stead:library/{library}={dir}/library.wat");
    }
}
