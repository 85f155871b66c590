//! Reads certificates and keys from PEM files, and sets up TLS clients.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::WantsClientCert;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore};

use crate::config::TlsFiles;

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

/// The certificates in a file: at least one. An error is half a sentence, without the name of the file.
pub fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let found = CertificateDer::pem_file_iter(file).and_then(Iterator::collect);
    let found: Vec<_> = found.map_err(|error| error.to_string())?;
    if found.is_empty() { Err(NO_CERTIFICATE.into()) } else { Ok(found) }
}

/// Reads a chain of certificates and its key.
pub fn identity(
    files: &TlsFiles,
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), TlsError> {
    let chain = certificates(&files.certificate)
        .map_err(|reason| TlsError::Certificate { file: files.certificate.clone(), reason })?;
    let key = PrivateKeyDer::from_pem_file(&files.key)
        .map_err(|error| TlsError::Key { file: files.key.clone(), reason: error.to_string() })?;
    Ok((chain, key))
}

/// A client that trusts the certificates in a file. Without a file it trusts the authorities that browsers trust.
pub fn client(
    trusted: Option<&Path>,
) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, TlsError> {
    let mut roots = RootCertStore::empty();
    match trusted {
        None => roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned()),
        Some(file) => {
            let wrong = |reason| TlsError::Certificate { file: file.to_owned(), reason };
            if roots.add_parsable_certificates(certificates(file).map_err(wrong)?).0 == 0 {
                return Err(wrong(NO_CERTIFICATE.into()));
            }
        }
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    Ok(builder.map_err(TlsError::Client)?.with_root_certificates(roots))
}
