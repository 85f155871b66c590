//! TLS to the database, by libpq's rules.
//!
//! Source: <https://www.postgresql.org/docs/current/libpq-ssl.html>.

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Once};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, InconsistentKeys, RootCertStore,
    SignatureScheme, SupportedProtocolVersion,
};

use crate::limits::STORE_FILE_BYTES_MAX;
use crate::postgres::database::url::PgParameters;
use stead_common::text_file;

/// From the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SslMode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

const MODES: [(&str, SslMode); 6] = [
    ("disable", SslMode::Disable),
    ("allow", SslMode::Allow),
    ("prefer", SslMode::Prefer),
    ("require", SslMode::Require),
    ("verify-ca", SslMode::VerifyCa),
    ("verify-full", SslMode::VerifyFull),
];

const VERSIONS: [&str; 4] = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"];

static SYSTEM_AUTHORITIES: LazyLock<Vec<CertificateDer<'static>>> =
    LazyLock::new(|| rustls_native_certs::load_native_certs().certs);

/// The value of a parameter that names a PEM file, or the file that libpq reads without one.
struct PemSource {
    parameter: String,
    /// The name of a file, or the PEM text itself.
    given: Option<String>,
    default: Option<PathBuf>,
}

impl PemSource {
    /// The text itself is never shown, because it may be a key.
    fn inline(&self) -> Option<&str> {
        self.given.as_deref().filter(|given| given.contains("-----BEGIN"))
    }

    fn file(&self) -> Option<&Path> {
        self.given.as_deref().map(Path::new).or(self.default.as_deref())
    }

    fn exists(&self) -> bool {
        self.inline().is_some() || self.file().is_some_and(Path::exists)
    }

    /// The items of a kind: at least one, or none if no file is named and the default is missing.
    fn items<T: PemObject>(&self, kind: &str) -> Result<Vec<T>, String> {
        let text = match (self.inline(), self.file()) {
            (Some(text), _) => text_file::decode(text.trim().as_bytes()),
            (None, Some(file)) if self.given.is_some() || file.exists() => {
                text_file::read(file, STORE_FILE_BYTES_MAX)
            }
            (None, _) => return Ok(Vec::new()),
        };
        // Files that were joined may each have had a byte order mark.
        let text = text.map_err(|error| self.wrong(error))?.replace('\u{feff}', "");
        let items = T::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<T>, _>>();
        match items.ok().filter(|items| !items.is_empty()) {
            Some(items) => Ok(items),
            None if text.contains("ENCRYPTED") => {
                Err(self.wrong("it is encrypted; decrypt it with `openssl pkey`"))
            }
            None => Err(self.wrong(format!("it is not {kind} in the PEM format"))),
        }
    }

    fn wrong(&self, reason: impl std::fmt::Display) -> String {
        match self.file().filter(|_| self.inline().is_none()) {
            Some(file) => format!("{} {}: {reason}", self.parameter, file.display()),
            None => format!("{}: {reason}", self.parameter),
        }
    }
}

pub struct PgTls {
    pub mode: SslMode,
    /// The handshake begins without asking the server first.
    pub is_direct: bool,
    /// None for those of the system.
    authorities: Option<PemSource>,
    revocations: PemSource,
    /// The client's certificate and key.
    identity: Option<(PemSource, PemSource)>,
    versions: Vec<&'static SupportedProtocolVersion>,
    sends_name: bool,
    warned: Once,
}

impl PgTls {
    /// An error is a sentence.
    pub fn of(given: &PgParameters, home: Option<&Path>) -> Result<Self, String> {
        let source = |name, file| PemSource {
            parameter: given.shown(name).into(),
            given: given.get(name).map(String::from),
            default: home.map(|home| home.join(".postgresql").join(file)),
        };
        let is_system = given.get("sslrootcert") == Some("system");
        let named = given.choice("sslmode", &MODES.map(|(name, _)| name))?;
        let mode = match MODES.iter().find(|(name, _)| Some(*name) == named) {
            Some((_, mode)) => *mode,
            None if is_system => SslMode::VerifyFull,
            None if given.get("requiressl").is_some_and(|it| it.starts_with('1')) => {
                SslMode::Require
            }
            None => SslMode::Prefer,
        };
        if is_system && mode != SslMode::VerifyFull {
            return Err("sslrootcert=system needs sslmode=verify-full, because anybody can get \
                a certificate from a public authority"
                .into());
        }
        let is_direct = given.choice("sslnegotiation", &["postgres", "direct"])? == Some("direct");
        if is_direct && mode < SslMode::Require {
            return Err("sslnegotiation=direct needs sslmode=require or a stronger mode".into());
        }
        let has_identity = given.get("sslcertmode") != Some("disable");
        Ok(Self {
            mode,
            is_direct,
            authorities: (!is_system).then(|| source("sslrootcert", "root.crt")),
            revocations: source("sslcrl", "root.crl"),
            identity: has_identity
                .then(|| (source("sslcert", "postgresql.crt"), source("sslkey", "postgresql.key"))),
            versions: versions(given)?,
            sends_name: given.choice("sslsni", &["0", "1"])? != Some("0"),
            warned: Once::new(),
        })
    }

    /// Reads the files, so that each connection has the present ones. Blocks. An error is half a
    /// sentence.
    pub fn config(&self) -> Result<ClientConfig, String> {
        let provider = Arc::new(stead_common::tls::provider());
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&self.versions)
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(self.verifier(&provider)?);
        let mut config = match self.certified_key(&provider)? {
            Some(key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
            None => builder.with_no_client_auth(),
        };
        config.enable_sni = self.sends_name;
        config.resumption = Resumption::disabled();
        if self.is_direct {
            config.alpn_protocols = vec![b"postgresql".to_vec()];
        }
        Ok(config)
    }

    /// In every mode, a file of authorities is used if it exists, and then no others are trusted.
    fn verifier(&self, provider: &Arc<CryptoProvider>) -> Result<Arc<PgVerifier>, String> {
        let trusted = match &self.authorities {
            None => SYSTEM_AUTHORITIES.clone(),
            Some(file) if file.exists() => file.items("a certificate")?,
            Some(file) if self.mode < SslMode::VerifyCa => {
                if file.given.is_some() {
                    let reason = file.wrong("it does not exist");
                    let warn = || tracing::warn!(reason, "the database is not authenticated");
                    self.warned.call_once(warn);
                }
                return Ok(Arc::new(PgVerifier::Nothing));
            }
            Some(file) if file.given.is_some() => file.items("a certificate")?,
            Some(_) if self.mode == SslMode::VerifyFull => SYSTEM_AUTHORITIES.clone(),
            Some(_) => {
                return Err("sslmode=verify-ca needs the file of an authority: name it as \
                    sslrootcert, or use sslmode=verify-full"
                    .into());
            }
        };
        let mut roots = RootCertStore::empty();
        if roots.add_parsable_certificates(trusted.iter().cloned()).0 == 0 {
            return Err("no authority can be read: name a file of one as sslrootcert".into());
        }
        let chain = WebPkiServerVerifier::builder_with_provider(roots.into(), provider.clone())
            .with_crls(self.revocations.items("a revocation list")?)
            .enforce_revocation_expiration()
            .build()
            .map_err(|error| self.revocations.wrong(error))?;
        let checks_name = self.mode == SslMode::VerifyFull;
        Ok(Arc::new(PgVerifier::Chain { chain, trusted, checks_name }))
    }

    fn certified_key(&self, provider: &CryptoProvider) -> Result<Option<CertifiedKey>, String> {
        let Some((certificate, key)) = &self.identity else { return Ok(None) };
        let chain = certificate.items("a certificate")?;
        if chain.is_empty() {
            return Ok(None);
        }
        let private: Option<PrivateKeyDer<'_>> = key.items("a private key")?.into_iter().next();
        let private = private.ok_or_else(|| certificate.wrong("its key is missing: set sslkey"))?;
        let signer = provider.key_provider.load_private_key(private);
        let certified = CertifiedKey::new(chain, signer.map_err(|error| key.wrong(error))?);
        // Other errors are about a certificate that rustls cannot read. The server may.
        if certified.keys_match() == Err(InconsistentKeys::KeyMismatch.into()) {
            return Err(key.wrong("it is not the key of sslcert"));
        }
        Ok(Some(certified))
    }
}

fn versions(given: &PgParameters) -> Result<Vec<&'static SupportedProtocolVersion>, String> {
    let oldest = given.choice("ssl_min_protocol_version", &VERSIONS)?.unwrap_or("TLSv1.2");
    let newest = given.choice("ssl_max_protocol_version", &VERSIONS)?.unwrap_or("TLSv1.3");
    let spoken = [("TLSv1.2", &TLS12), ("TLSv1.3", &TLS13)].into_iter();
    let allowed = spoken.filter(|(name, _)| (oldest..=newest).contains(name));
    match allowed.map(|(_, version)| version).collect::<Vec<_>>() {
        versions if versions.is_empty() => Err("ssl_min_protocol_version and \
            ssl_max_protocol_version must allow TLSv1.2 or TLSv1.3"
            .into()),
        versions => Ok(versions),
    }
}

/// What is verified of a server's certificate.
#[derive(Debug)]
enum PgVerifier {
    /// Not even the signature of the handshake: an impostor would sign with a certificate of its
    /// own. So the certificate need not be one that rustls can read.
    Nothing,
    Chain {
        chain: Arc<WebPkiServerVerifier>,
        trusted: Vec<CertificateDer<'static>>,
        checks_name: bool,
    },
}

impl ServerCertVerifier for PgVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Self::Chain { chain, trusted, checks_name } = self else {
            return Ok(ServerCertVerified::assertion());
        };
        match chain.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            // The name is checked last.
            Err(rustls::Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if !checks_name => Ok(ServerCertVerified::assertion()),
            // A self-signed certificate is its own authority. Its dates were checked before.
            Err(error) if is_authority(&error) && trusted.iter().any(|it| it == certificate) => {
                if *checks_name {
                    verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
                }
                Ok(ServerCertVerified::assertion())
            }
            other => other,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match self {
            Self::Nothing => Ok(HandshakeSignatureValid::assertion()),
            Self::Chain { chain, .. } => {
                chain.verify_tls12_signature(message, certificate, signature)
            }
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match self {
            Self::Nothing => Ok(HandshakeSignatureValid::assertion()),
            Self::Chain { chain, .. } => {
                chain.verify_tls13_signature(message, certificate, signature)
            }
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let provider = stead_common::tls::provider();
        let mut schemes = provider.signature_verification_algorithms.supported_schemes();
        if matches!(self, Self::Nothing) {
            schemes.push(SignatureScheme::ECDSA_NISTP521_SHA512);
        }
        schemes
    }
}

/// rustls has no variant of its own for this error of webpki.
fn is_authority(error: &impl std::fmt::Display) -> bool {
    error.to_string().contains("CaUsedAsEndEntity")
}

/// Whether a handshake failed for a reason for which libpq's fails too.
pub fn is_untrusted(error: &std::io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    let Some(rustls::Error::InvalidCertificate(fault)) = cause else { return false };
    is_authority(error)
        || matches!(
            fault,
            CertificateError::UnknownIssuer
                | CertificateError::BadSignature
                | CertificateError::Revoked
                | CertificateError::ExpiredContext { .. }
        )
}

/// Why a handshake failed, and what to do. Half a sentence.
pub fn explained(error: &std::io::Error) -> String {
    let text = error.to_string();
    let advice = if text.contains("UnsupportedCertVersion") {
        "its certificate has version 1, which cannot be verified; issue one with a subjectAltName"
    } else if text.contains("UnknownIssuer") || is_authority(error) {
        "no trusted authority has signed its certificate; name the right one as sslrootcert"
    } else if text.contains("not valid for name") {
        "the subjectAltName of its certificate lacks the host of the store's URL"
    } else {
        return text;
    };
    format!("{advice} ({text})")
}
