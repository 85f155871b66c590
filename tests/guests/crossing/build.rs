use std::path::PathBuf;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    stead_build::compile(&["crossing/v1/crossing.proto"], &["proto"])?;
    // The test renames methods in the component's descriptors, so they become one uncompressed block.
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    let plain = std::fs::read(out.join("crossing.bin"))?;
    let length = u16::try_from(plain.len())?;
    let block = [&[1][..], &length.to_le_bytes(), &(!length).to_le_bytes(), &plain].concat();
    Ok(std::fs::write(out.join("crossing.bin.deflate"), block)?)
}
