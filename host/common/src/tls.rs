//! Reads certificates and keys from PEM files.

use std::fs::File;
use std::path::{Path, PathBuf};

use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::config::TlsFiles;
use crate::{limits, text_file};

pub const NO_CERTIFICATE: &str = "contains no PEM certificate";

#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("TLS certificate {}: {reason}", file.display())]
    Certificate { file: PathBuf, reason: String },
    #[error("TLS key {}: {reason}", file.display())]
    Key { file: PathBuf, reason: String },
    #[error("TLS certificate {} and key {} do not fit together: {reason}", certificate.display(), key.display())]
    Pair { certificate: PathBuf, key: PathBuf, reason: String },
    #[error("TLS cannot be set up: {0}")]
    Client(rustls::Error),
}

/// The cryptography of all the host's TLS.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but the brokers' clients and tokens use it too"
)]
pub fn provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// The certificates in a file: at least one. An error is half a sentence, without the name of the file.
pub fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    certificates_in(&bytes_of(file)?)
}

fn certificates_in(saved: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = pem_text(saved, "openssl x509 -inform DER -in FILE")?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let found = found.map_err(|error| damaged(&error))?;
    if found.is_empty() { Err(NO_CERTIFICATE.into()) } else { Ok(found) }
}

/// The first private key in a file. An error is half a sentence, without the name of the file.
pub fn private_key(file: &Path) -> Result<PrivateKeyDer<'static>, String> {
    private_key_in(&bytes_of(file)?)
}

fn private_key_in(saved: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    let text = pem_text(saved, "openssl pkey -inform DER -in FILE")?;
    let key = PrivateKeyDer::from_pem_slice(text.as_bytes());
    let is_encrypted = ["BEGIN ENCRYPTED PRIVATE KEY", "Proc-Type: 4,ENCRYPTED"];
    key.map_err(|error| match error {
        _ if is_encrypted.iter().any(|sign| text.contains(sign)) => {
            "the key is encrypted; `openssl pkey -in FILE` prints it without its passphrase".into()
        }
        pem::Error::NoItemsFound => "contains no PEM private key".into(),
        error => damaged(&error),
    })
}

fn bytes_of(file: &Path) -> Result<Vec<u8>, String> {
    File::open(file)
        .and_then(|file| text_file::bytes_of(file, limits::TEXT_FILE_BYTES_MAX))
        .map_err(|error| error.to_string())
}

/// The lines of a file as the parser needs them. `convert` is the command that makes PEM of DER.
fn pem_text(bytes: &[u8], convert: &str) -> Result<String, String> {
    /// The tag with which every DER certificate and key begins.
    const SEQUENCE: u8 = 0x30;
    // The text between sections may be in any encoding, and so may each of several files that were joined.
    let ascii =
        || bytes.iter().filter(|byte| matches!(byte, 1..=0x7f)).map(|byte| char::from(*byte));
    let text = text_file::decode(bytes).unwrap_or_else(|_| ascii().collect());
    let text = text.replace('\0', "").replace('\r', "\n").replace('\u{feff}', "");
    if !text.contains("-----BEGIN") && bytes.first() == Some(&SEQUENCE) {
        return Err(format!(
            "it is binary (DER or PKCS #12), not PEM; convert it with `{convert}`, or with `openssl pkcs12 -nodes -in FILE`"
        ));
    }
    // A file without a last line end was joined with the next one.
    let text = text.replace("----------BEGIN", "-----\n-----BEGIN");
    Ok(text.split('\n').flat_map(|line| [line.trim(), "\n"]).collect())
}

/// The parser's own errors quote the line, which may be a whole key.
fn damaged(error: &pem::Error) -> String {
    match error {
        pem::Error::MissingSectionEnd { .. } => "a PEM section has no END line of its own",
        pem::Error::IllegalSectionStart { .. } => "a PEM section has no BEGIN line of its own",
        _ => "a PEM section is not valid base64",
    }
    .into()
}

/// Reads a chain of certificates and its key.
pub fn identity(
    files: &TlsFiles,
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), TlsError> {
    let chain = certificates(&files.certificate)
        .map_err(|reason| TlsError::Certificate { file: files.certificate.clone(), reason })?;
    let key = private_key(&files.key)
        .map_err(|reason| TlsError::Key { file: files.key.clone(), reason })?;
    Ok((chain, key))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn section(label: &str, base64: &str) -> String {
        format!("-----BEGIN {label}-----\n{base64}\n-----END {label}-----\n")
    }

    fn utf16(text: &str) -> Vec<u8> {
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    #[test]
    fn a_chain_has_all_its_certificates_however_its_files_were_saved_and_joined() {
        let (one, two) = (section("CERTIFICATE", "b25l"), section("CERTIFICATE", "dHdv"));
        let both = format!("{one}{two}");
        for chain in [
            format!("\u{feff}{one}\u{feff}{two}").into_bytes(),
            format!("{}\u{feff}{}", one.trim_end(), two.trim_end()).into_bytes(),
            format!("  {}", both.replace('\n', " \r\n  ")).into_bytes(),
            utf16(&both),
            [one.as_bytes(), &utf16(&two)].concat(),
            [b"friendlyName: Zo\xeb\n", both.as_bytes()].concat(),
        ] {
            let found = certificates_in(&chain).unwrap();
            assert_eq!(found, [&b"one"[..], b"two"].map(CertificateDer::from), "{chain:?}");
        }
    }

    #[test]
    fn an_error_names_the_form_of_a_key_and_does_not_quote_it() {
        let key = section("PRIVATE KEY", "c2VjcmV0");
        assert_eq!(private_key_in(&utf16(&key)).unwrap().secret_der(), b"secret");
        let headers = "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nc2VjcmV0";
        for (content, reason) in [
            (section("ENCRYPTED PRIVATE KEY", "c2VjcmV0").into_bytes(), "the key is encrypted; "),
            (section("RSA PRIVATE KEY", headers).into_bytes(), "the key is encrypted; "),
            (section("PUBLIC KEY", "c2VjcmV0").into_bytes(), "contains no PEM private key"),
            (key.replace('\n', "\\n").into_bytes(), "a PEM section has no BEGIN line of its own"),
            (b"\x30\x82\x04\xbd\x02\x01\x00".to_vec(), "it is binary (DER or PKCS #12), not PEM; "),
        ] {
            let error = private_key_in(&content).unwrap_err();
            assert!(error.starts_with(reason), "{error}");
        }
    }
}
