fn main() -> Result<(), stead_build::Error> {
    // Without this line, cargo runs the script again after any change in this folder, such as a build of the SDK for
    // TypeScript.
    println!("cargo::rerun-if-changed=build.rs");
    stead_build::Config::new()
        .file("stead/stream/v1/stream.proto")
        .file("stead/workflow/v1/workflow.proto")
        .messages_only()
        .compile()
}
