//! Tells the linker the types of the imports that are not in the contract.

fn main() {
    println!("cargo::rerun-if-changed=wasi.wit");
    println!("cargo::rustc-link-arg=--component-type={}/wasi.wit", env!("CARGO_MANIFEST_DIR"));
}
