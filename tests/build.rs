use std::path::PathBuf;

/// Descriptor files, and the .proto files that are compiled into each.
const SETS: &[(&str, &[&str])] = &[
    ("cart.binpb", &["shoppingcart/shoppingcart.proto"]),
    ("tck.binpb", &["stead/tck/v1/action.proto"]),
    ("fraud.binpb", &["fraud/fraud.proto"]),
    ("interop.binpb", &["interop/v1/mirror.proto", "grpc/testing/test.proto"]),
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let includes = [
        "../examples/shopping-cart/proto",
        "guests/tck-model/proto",
        "../examples/fraud-check/proto",
        "guests/interop/proto",
        "../proto",
    ];
    for include in includes {
        println!("cargo::rerun-if-changed={include}");
    }
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    for (name, files) in SETS {
        let descriptors = protox::compile(files.iter(), includes)?;
        std::fs::write(out.join(name), prost::Message::encode_to_vec(&descriptors))?;
        tonic_prost_build::configure().build_server(false).compile_fds(descriptors)?;
    }
    Ok(())
}
