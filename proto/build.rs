use std::fmt::Write;
use std::path::PathBuf;

use heck::{ToSnakeCase, ToUpperCamelCase};

const FILES: &[&str] = &[
    "stead/options.proto",
    "stead/deleted.proto",
    "stead/admin/v1/admin.proto",
    "stead/history/v1/history.proto",
    "stead/replicated/v1/replicated.proto",
    "stead/stream/v1/stream.proto",
    "stead/workflow/v1/workflow.proto",
    "google/api/annotations.proto",
    "google/api/httpbody.proto",
    "grpc/health/v1/health.proto",
    "grpc/reflection/v1/reflection.proto",
    "grpc/reflection/v1alpha/reflection.proto",
];
const UNLISTED_FILES: &[&str] = &["stead/peer/v1/peer.proto", "stead/web/v1/web.proto"];
const ADMIN: &str = "stead.admin.v1.Admin";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=.");
    let mut compiler = protox::Compiler::new(["."])?;
    compiler.include_imports(true).open_files(FILES)?;
    // Encoded here, because `prost_types` forgets options such as google.api.http.
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("descriptors.bin"), compiler.encode_file_descriptor_set())?;
    std::fs::write(out.join("unary_admin_methods.rs"), unary_admin_methods(&compiler)?)?;
    compiler.include_source_info(true);
    tonic_prost_build::configure()
        .build_server(false)
        .bytes(".stead.workflow.v1.StepResult")
        .compile_fds(compiler.file_descriptor_set())?;
    // Apart from the others, because only nodes and SDKs use them: clients do not find them by reflection.
    let mut compiler = protox::Compiler::new(["."])?;
    compiler.include_imports(true).include_source_info(true).open_files(UNLISTED_FILES)?;
    tonic_prost_build::configure()
        .bytes(".stead.web.v1")
        .bytes(".stead.peer.v1")
        .boxed(".stead.peer.v1.PeerMessage.kind.call")
        .compile_fds(compiler.file_descriptor_set())?;
    Ok(())
}

/// The source of the macro of that name.
fn unary_admin_methods(compiler: &protox::Compiler) -> Result<String, Box<dyn std::error::Error>> {
    let pool = compiler.descriptor_pool();
    let service = pool.get_service_by_name(ADMIN).ok_or("the admin API has no service")?;
    let mut calls = String::new();
    for method in service.methods() {
        if method.is_client_streaming() || method.is_server_streaming() {
            continue;
        }
        let function = method.name().to_snake_case();
        let path = format!("/{ADMIN}/{}", method.name());
        let request = method.input().name().to_upper_camel_case();
        let response = method.output().name().to_upper_camel_case();
        writeln!(calls, "$each!({function}, {path:?}, {request}, {response});")?;
    }
    Ok(format!(
        "/// Calls a macro with the function name, path, request and response of each admin method without streams.
        #[macro_export]
        macro_rules! unary_admin_methods {{ ($each:ident) => {{ {calls} }}; }}"
    ))
}
