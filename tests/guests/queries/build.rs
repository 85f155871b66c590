//! Also compiles the .proto with its lines `// wider: ..` in force, for the variant of that name.

use std::path::PathBuf;
use std::{env, fs};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    stead_build::compile(&["queries.proto"], &["proto"])?;
    let wider = PathBuf::from(env::var("OUT_DIR")?).join("wider");
    let source = fs::read_to_string("proto/queries.proto")?.replace("// wider: ", "");
    let file = wider.join("queries.proto");
    // Cargo watches this file too, and would build again after each write.
    if fs::read_to_string(&file).ok().as_ref() != Some(&source) {
        fs::create_dir_all(&wider)?;
        fs::write(file, source)?;
    }
    Ok(stead_build::Config::new()
        .file("queries.proto")
        .include(&wider)
        .out_dir(&wider)
        .compile()?)
}
