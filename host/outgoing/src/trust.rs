//! Which servers the node trusts, and TLS with them.

use std::io;
use std::path::Path;
use std::sync::Arc;

use http::Uri;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};
use tokio_rustls::TlsConnector;

use crate::error::OutgoingError;
use crate::stream::{ByteStream, bare_host};
use stead_common::config::TlsFiles;
use stead_common::tls::{self, TlsError};

#[derive(Clone)]
pub(crate) struct ClientTls {
    authorities: Arc<Authorities>,
    identity: Option<Arc<SingleCertAndKey>>,
}

#[derive(Debug)]
pub(crate) struct Authorities {
    roots: RootCertStore,
    /// The certificates that came from files.
    named: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Default for ClientTls {
    fn default() -> Self {
        Self::trusting(Authorities::public())
    }
}

impl ClientTls {
    pub(crate) fn trusting(authorities: Authorities) -> Self {
        Self { authorities: Arc::new(authorities), identity: None }
    }

    pub(crate) fn with_files(
        &self,
        trusted: Option<&Path>,
        identity: Option<&TlsFiles>,
    ) -> Result<Self, TlsError> {
        let mut changed = self.clone();
        if let Some(file) = trusted {
            let mut authorities = Authorities::none();
            let wrong = |reason| TlsError::Certificate { file: file.to_owned(), reason };
            authorities.add(file).map_err(wrong)?;
            changed.authorities = Arc::new(authorities);
        }
        if let Some(files) = identity {
            let (chain, key) = tls::identity(files)?;
            let pair = CertifiedKey::from_der(chain, key, &stead_common::tls::provider());
            let pair = pair.map_err(|error| TlsError::Pair {
                certificate: files.certificate.clone(),
                key: files.key.clone(),
                reason: error.to_string(),
            })?;
            changed.identity = Some(Arc::new(pair.into()));
        }
        Ok(changed)
    }

    /// Begins TLS on the stream if the URL has `https`.
    pub(crate) async fn secure(
        &self,
        stream: ByteStream,
        url: &Uri,
        protocol: &[u8],
    ) -> Result<ByteStream, OutgoingError> {
        if url.scheme_str() != Some("https") {
            return Ok(stream);
        }
        let secured = async {
            let name = ServerName::try_from(bare_host(url).to_owned()).map_err(io::Error::other)?;
            let config = self.config(protocol).map_err(io::Error::other)?;
            TlsConnector::from(Arc::new(config)).connect(name, stream).await
        };
        Ok(Box::new(secured.await.map_err(OutgoingError::Tls)?))
    }

    pub(crate) fn config(&self, protocol: &[u8]) -> Result<ClientConfig, rustls::Error> {
        let builder = ClientConfig::builder_with_provider(Arc::new(stead_common::tls::provider()))
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(self.authorities.clone());
        let mut config = match &self.identity {
            Some(identity) => builder.with_client_cert_resolver(identity.clone()),
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![protocol.to_vec()];
        Ok(config)
    }
}

impl Authorities {
    fn none() -> Self {
        let algorithms = stead_common::tls::provider().signature_verification_algorithms;
        Self { roots: RootCertStore::empty(), named: Vec::new(), algorithms }
    }

    /// Those that browsers trust.
    pub(crate) fn public() -> Self {
        let roots = RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.into() };
        Self { roots, ..Self::none() }
    }

    /// The error is half a sentence, without the name of the file.
    pub(crate) fn add(&mut self, file: &Path) -> Result<(), String> {
        let found = tls::certificates(file)?;
        if self.roots.add_parsable_certificates(found.iter().cloned()).0 == 0 {
            return Err("its certificates are damaged".into());
        }
        self.named.extend(found);
        Ok(())
    }
}

/// The checks of rustls, with one addition. `openssl req -x509` marks a self-signed certificate as an authority, and
/// rustls lets no server use such a one. As in curl and Go, a server may do so if a file has that very certificate.
impl ServerCertVerifier for Authorities {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let parsed = ParsedCertificate::try_from(own)?;
        let (roots, all) = (&self.roots, self.algorithms.all);
        match verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, all) {
            // The dates are checked first, and have errors of their own.
            Err(rustls::Error::InvalidCertificate(CertificateError::Other(_)))
                if self.named.iter().any(|named| named == own) => {}
            checked => checked?,
        }
        verify_server_name(&parsed, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rustls::pki_types::pem::PemObject;

    use super::*;

    /// For `shop.test`, marked as an authority, and valid on the first day of 2025.
    const SELF_SIGNED: &str = "\
-----BEGIN CERTIFICATE-----
MIIBSDCB+6ADAgECAhQ1z15V5DPE+i3X4UIYJTAiB//9JjAFBgMrZXAwDzENMAsG
A1UEAwwEc2hvcDAeFw0yNTAxMDEwMDAwMDBaFw0yNTAxMDIwMDAwMDBaMA8xDTAL
BgNVBAMMBHNob3AwKjAFBgMrZXADIQDb27IfrfkG+sYYVlX2P6y6jUhv37sa8rYL
EZqCoOXeO6NpMGcwHQYDVR0OBBYEFAtT6ANTJU398Tq4/+jvTc3VXDGDMB8GA1Ud
IwQYMBaAFAtT6ANTJU398Tq4/+jvTc3VXDGDMA8GA1UdEwEB/wQFMAMBAf8wFAYD
VR0RBA0wC4IJc2hvcC50ZXN0MAUGAytlcANBAMMxX724NBLanMDOKpO12tIkz0LM
WuQ3UyWKH+QxalUfqgR3c2IvDeMM31InmQCFmq2/8tHps0GPQORUavWycg8=
-----END CERTIFICATE-----
";

    #[test]
    fn a_self_signed_certificate_needs_its_file_its_name_and_its_dates() {
        const NOON: u64 = 1_735_732_800;
        let own = CertificateDer::from_pem_slice(SELF_SIGNED.as_bytes()).unwrap();
        let trusts = |named: &[_], name: &str, seconds| {
            let authorities = Authorities { named: named.to_vec(), ..Authorities::public() };
            let now = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
            authorities.verify_server_cert(&own, &[], &name.try_into().unwrap(), &[], now).is_ok()
        };
        let named = std::slice::from_ref(&own);
        assert!(trusts(named, "shop.test", NOON));
        assert!(!trusts(&[], "shop.test", NOON));
        assert!(!trusts(named, "other.test", NOON));
        assert!(!trusts(named, "shop.test", NOON - 86_400));
        assert!(!trusts(named, "shop.test", NOON + 86_400));
    }
}
