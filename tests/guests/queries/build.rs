//! Also compiles the .proto as later deploys change it, for the variants `wider` and `retyped`.

use std::path::PathBuf;
use std::{env, fs};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn main() -> Outcome {
    stead_build::compile(&["queries.proto"], &["proto"])?;
    let wider = fs::read_to_string("proto/queries.proto")?
        .replace("// wider: ", "")
        .replace("string caption = 1;", "string name = 1;")
        .replace("string memo = 2;", "reserved 2;")
        .replace("DARK", "BLACK");
    compile("retyped", wider.replace("Label", "Badge").replace("uint32 width", "uint64 width"))?;
    compile("wider", wider)
}

fn compile(variant: &str, source: String) -> Outcome {
    let folder = PathBuf::from(env::var("OUT_DIR")?).join(variant);
    let file = folder.join("queries.proto");
    // Cargo watches this file too, and would build again after each write.
    if fs::read_to_string(&file).ok().as_ref() != Some(&source) {
        fs::create_dir_all(&folder)?;
        fs::write(file, source)?;
    }
    Ok(stead_build::Config::new()
        .file("queries.proto")
        .include(&folder)
        .out_dir(&folder)
        .compile()?)
}
