//! `src/contract/bindings.rs` is what `wit-bindgen` generates from `wit/function.wit`, and
//! `src/random/bindings.rs` from the file beside it.
//!
//! The SDK contains the generated file, so that a guest does not compile a parser and an encoder of
//! WebAssembly.

use std::path::Path;

use wit_bindgen_core::wit_parser::Resolve;
use wit_bindgen_core::{Files, WorldGenerator};
use wit_bindgen_rust::Opts;

/// Writes the bindings instead of comparing them.
const WRITE: &str = "STEAD_WRITE_BINDINGS";

fn generated(wit: &Path, world: &str) -> String {
    let mut resolve = Resolve::default();
    let (package, _) = resolve.push_path(wit).unwrap();
    let world = resolve.select_world(&[package], Some(world)).unwrap();
    let options = Opts {
        format: true,
        generate_all: true,
        pub_export_macro: true,
        export_macro_name: Some("__export_function".to_owned()),
        default_bindings_module: Some("stead_sdk::__private::bindings".to_owned()),
        // `guest.rs` runs the static constructors, and so does the engine for TypeScript.
        disable_run_ctors_once_workaround: true,
        ..Opts::default()
    };
    let mut files = Files::default();
    options.build().generate(&mut resolve, world, &mut files).unwrap();
    let (_, code) = files.iter().next().unwrap();
    String::from_utf8(code.to_vec()).unwrap()
}

fn check(folder: &str, world: &str, bindings_folder: &str) {
    let sdk = Path::new(env!("CARGO_MANIFEST_DIR"));
    let bindings = sdk.join(bindings_folder).join("bindings.rs");
    compare(&bindings, &generated(&sdk.join(folder), world), folder);
}

fn compare(file: &Path, expected: &str, folder: &str) {
    if std::env::var_os(WRITE).is_some() {
        std::fs::write(file, expected).unwrap();
    }
    assert!(
        std::fs::read_to_string(file).unwrap() == expected,
        "the WIT in {folder} has changed; run {WRITE}=1 cargo test -p stead-sdk --test bindings"
    );
}

#[test]
fn the_bindings_fit_the_contract() {
    check("wit", "all-functions", "src/contract");
}

#[test]
fn the_bindings_of_random_bytes_fit_theirs() {
    check("src/random", "secret-bytes", "src/random");
}

#[test]
fn the_bindings_of_the_guest_without_an_sdk_fit_the_contract() {
    check("wit", "function", "../tests/guests/misbehaving/wit");
}

/// It is no link, because `go mod vendor` leaves links out.
#[test]
fn the_go_sdk_has_a_copy_of_the_contract() {
    let sdk = Path::new(env!("CARGO_MANIFEST_DIR"));
    let contract = std::fs::read_to_string(sdk.join("wit/function.wit")).unwrap();
    let copy = sdk.join("go/cmd/builder/function.wit");
    assert!(!copy.is_symlink());
    compare(&copy, &contract, "wit");
}
