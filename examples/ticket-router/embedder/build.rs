fn main() -> Result<(), stead_build::Error> {
    if !std::path::Path::new("model/digest.txt").exists() {
        println!("cargo::error=there is no model yet; run prepare.py, as ../README.md says");
    }
    stead_build::compile(&["embedder/embedder.proto"], &["proto"])
}
