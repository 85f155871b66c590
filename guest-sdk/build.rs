fn main() -> Result<(), stead_build::Error> {
    // The files are bundled, so nothing else tells cargo when to run this. It would do so after every change in this
    // folder, also when the SDKs of other languages are built.
    println!("cargo::rerun-if-changed=build.rs");
    stead_build::Config::new()
        .file("stead/stream/v1/stream.proto")
        .file("stead/workflow/v1/workflow.proto")
        .messages_only()
        .compile()
}
