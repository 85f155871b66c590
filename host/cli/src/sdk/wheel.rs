//! The wheel of the Python SDK, for every platform. It is written here, so `stead new` needs no Python and no network.
//!
//! The format: <https://packaging.python.org/en/latest/specifications/binary-distribution-format/>.

use std::io::Write as _;

use anyhow::Context;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flate2::write::DeflateEncoder;
use flate2::{Compression, Crc};
use sha2::{Digest as _, Sha256};

use crate::sdk::{Sdks, VERSION};

const FOLDER: &str = "guest-sdk/python";
const ABOUT: &str =
    "Wheel-Version: 1.0\nGenerator: stead\nRoot-Is-Purelib: true\nTag: py3-none-any\n";

/// The name of the file, and its contents.
pub fn package(sdks: &Sdks) -> anyhow::Result<(String, Vec<u8>)> {
    // pip does not install a wheel over one with the same version. It drops the leading zeros of a number.
    let version = format!("{VERSION}+g{}", sdks.mark(FOLDER));
    let info = format!("stead-{version}.dist-info");
    let (metadata, source) = (metadata(sdks, &version)?, format!("{FOLDER}/src"));
    let mut files: Vec<_> =
        sdks.below(&source).map(|(path, bytes)| (path.to_owned(), bytes)).collect();
    files.extend([
        ("stead/build/wit/function.wit".into(), sdks.text("wit/function.wit")?.as_bytes()),
        (format!("{info}/licenses/LICENSE"), sdks.text("LICENSE")?.as_bytes()),
        (format!("{info}/METADATA"), metadata.as_bytes()),
        (format!("{info}/WHEEL"), ABOUT.as_bytes()),
    ]);
    let mut record = String::new();
    for (path, bytes) in &files {
        let digest = URL_SAFE_NO_PAD.encode(Sha256::digest(bytes));
        record += &format!("{path},sha256={digest},{}\n", bytes.len());
    }
    record += &format!("{info}/RECORD,,\n");
    files.push((format!("{info}/RECORD"), record.as_bytes()));
    Ok((format!("stead-{version}-py3-none-any.whl"), zip(&files)?))
}

fn metadata(sdks: &Sdks, version: &str) -> anyhow::Result<String> {
    let manifest: serde_json::Value =
        toml::from_str(sdks.text(&format!("{FOLDER}/pyproject.toml"))?)?;
    let project = &manifest["project"];
    let python = project["requires-python"].as_str().context("the SDK names no Python")?;
    let mut text = format!(
        "Metadata-Version: 2.1\nName: stead\nVersion: {version}\nRequires-Python: {python}\n"
    );
    for needed in project["dependencies"].as_array().into_iter().flatten() {
        text += &format!("Requires-Dist: {}\n", needed.as_str().unwrap_or_default());
    }
    Ok(text)
}

/// All files have the same date, so the same source gives the same bytes.
fn zip(files: &[(String, &[u8])]) -> anyhow::Result<Vec<u8>> {
    const FORMAT_VERSION: u16 = 20;
    const DEFLATE: u16 = 8;
    const FIRST_DAY_OF_1980: u16 = 0x21;
    let (mut archive, mut directory) = (Vec::new(), Vec::new());
    for (path, bytes) in files {
        let mut deflate = DeflateEncoder::new(Vec::new(), Compression::default());
        deflate.write_all(bytes)?;
        let packed = deflate.finish()?;
        let mut crc = Crc::new();
        crc.update(bytes);
        let sizes = [crc.sum(), packed.len().try_into()?, bytes.len().try_into()?];
        let header = [
            [FORMAT_VERSION, 0, DEFLATE, 0, FIRST_DAY_OF_1980].map(u16::to_le_bytes).concat(),
            sizes.map(u32::to_le_bytes).concat(),
            [path.len().try_into()?, 0].map(u16::to_le_bytes).concat(),
        ]
        .concat();
        let (made_by, at) = (FORMAT_VERSION.to_le_bytes(), u32::try_from(archive.len())?);
        // The zeros: no comment, the first disk, and no attributes.
        let entry: [&[u8]; 6] =
            [b"PK\x01\x02", &made_by, &header, &[0; 10], &at.to_le_bytes(), path.as_bytes()];
        directory.extend(entry.concat());
        archive.extend([b"PK\x03\x04", &header[..], path.as_bytes(), &packed].concat());
    }
    let count = files.len().try_into()?;
    let counts = [0, 0, count, count].map(u16::to_le_bytes).concat();
    let place = [directory.len().try_into()?, archive.len().try_into()?].map(u32::to_le_bytes);
    archive.extend([&directory[..], b"PK\x05\x06", &counts, &place.concat(), &[0; 2]].concat());
    Ok(archive)
}
