//! Asymmetric keys, and their encodings.

use rsa::pkcs1;
use rsa::pkcs8::der::asn1::{BitStringRef, OctetStringRef};
use rsa::pkcs8::der::{AnyRef, Decode, Encode, Reader, SliceReader, Tag, Tagged};
use rsa::pkcs8::{
    AlgorithmIdentifierRef, ObjectIdentifier as Oid, PrivateKeyInfoRef, SubjectPublicKeyInfoRef,
};

use crate::{Result, curves, list, rsa_keys, said};

#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    Rsa,
    P256,
    P384,
    P521,
    Ed25519,
    X25519,
}

const EC: Oid = Oid::new_unwrap("1.2.840.10045.2.1");

/// With the name, and the identifier of the algorithm or the curve.
static KINDS: [(Kind, &str, Oid); 6] = [
    (Kind::Rsa, "RSA", pkcs1::ALGORITHM_OID),
    (Kind::P256, "P-256", Oid::new_unwrap("1.2.840.10045.3.1.7")),
    (Kind::P384, "P-384", Oid::new_unwrap("1.3.132.0.34")),
    (Kind::P521, "P-521", Oid::new_unwrap("1.3.132.0.35")),
    (Kind::Ed25519, "Ed25519", Oid::new_unwrap("1.3.101.112")),
    (Kind::X25519, "X25519", Oid::new_unwrap("1.3.101.110")),
];

impl Kind {
    pub fn named(name: &str) -> Result<Self> {
        let found = KINDS.iter().find(|it| it.1 == name).map(|it| it.0);
        found.ok_or_else(|| format!("keys of the kind {name} are not supported"))
    }

    fn of(oid: Oid) -> Result<Self> {
        KINDS.iter().find(|it| it.2 == oid).map(|it| it.0).ok_or_else(|| {
            format!(
                "keys of the kind {oid} are not supported; there are RSA, P-256, P-384, P-521, \
                 Ed25519 and X25519"
            )
        })
    }

    fn of_algorithm(algorithm: AlgorithmIdentifierRef<'_>) -> Result<Self> {
        let is_ec = algorithm.oid == EC;
        let kind = Self::of(if is_ec {
            algorithm.parameters_oid().map_err(said)?
        } else {
            algorithm.oid
        })?;
        let has_parameters = is_ec || kind == Self::Rsa;
        if kind.is_ec() != is_ec || algorithm.parameters.is_some() && !has_parameters {
            return Err("the algorithm of the key is malformed".into());
        }
        Ok(kind)
    }

    pub fn oid(self) -> Oid {
        KINDS[self as usize].2
    }

    fn is_ec(self) -> bool {
        matches!(self, Self::P256 | Self::P384 | Self::P521)
    }

    fn algorithm(self) -> AlgorithmIdentifierRef<'static> {
        let oid = &KINDS[self as usize].2;
        match self {
            Self::Rsa => pkcs1::ALGORITHM_ID,
            Self::Ed25519 | Self::X25519 => AlgorithmIdentifierRef { oid: *oid, parameters: None },
            _ => AlgorithmIdentifierRef { oid: EC, parameters: Some(oid.into()) },
        }
    }
}

/// A valid key.
pub struct Key {
    pub kind: Kind,
    /// As within SPKI: PKCS #1, or a point, which is not compressed.
    pub public: Vec<u8>,
    /// PKCS #1, or the secret number. Empty in a public key.
    pub private: Vec<u8>,
}

impl Key {
    pub fn read(format: &str, der: &[u8]) -> Result<Self> {
        match format {
            "spki" => {
                let info = SubjectPublicKeyInfoRef::from_der(der).map_err(said)?;
                let bytes = info.subject_public_key.as_bytes().ok_or("the key is malformed")?;
                match Kind::of_algorithm(info.algorithm)? {
                    Kind::Rsa => rsa_keys::read_public(bytes),
                    kind => curves::of_point(kind, bytes),
                }
            }
            "pkcs8" => {
                let info = PrivateKeyInfoRef::from_der(der).map_err(said)?;
                let bytes = info.private_key.as_bytes();
                match Kind::of_algorithm(info.algorithm)? {
                    Kind::Rsa => rsa_keys::read_private(bytes),
                    kind if kind.is_ec() => curves::read_sec1(kind, bytes),
                    kind => curves::of_secret(
                        kind,
                        <&OctetStringRef>::from_der(bytes).map_err(said)?.as_bytes(),
                    ),
                }
            }
            "pkcs1-public" => rsa_keys::read_public(der),
            "pkcs1" => rsa_keys::read_private(der),
            "sec1" => {
                let curve = fields(der)?.get(2).map(|it| Oid::from_der(it.value()));
                curves::read_sec1(
                    Kind::of(curve.ok_or("the key names no curve")?.map_err(said)?)?,
                    der,
                )
            }
            "certificate" => {
                let signed = fields(der)?
                    .first()
                    .ok_or("the certificate is empty")?
                    .to_der()
                    .map_err(said)?;
                // Of the fields before the key, only the version is no integer and no sequence.
                let mut fields =
                    fields(&signed)?.into_iter().filter(|it| it.tag() == Tag::Sequence);
                Self::read(
                    "spki",
                    &fields.nth(4).ok_or("the certificate has no key")?.to_der().map_err(said)?,
                )
            }
            _ => Err(format!("the format {format} is not supported")),
        }
    }

    /// For RSA `n`, `e`, and perhaps `d`, `p` and `q`. Else the public key, and perhaps the secret.
    pub fn of_parts(kind: &str, parts: &[&[u8]]) -> Result<Self> {
        match (Kind::named(kind)?, parts) {
            (Kind::Rsa, _) => rsa_keys::of_parts(parts),
            (kind, [point]) => curves::of_point(kind, point),
            (kind, [point, secret]) => Some(curves::of_secret(kind, secret)?)
                .filter(|key| key.public == *point)
                .ok_or_else(|| "the public key does not belong to the private one".into()),
            _ => Err("the key is malformed".into()),
        }
    }

    /// The same, and for RSA also `dp`, `dq` and `qi`.
    pub fn parts(&self) -> Result {
        match (self.kind, self.private.as_slice()) {
            (Kind::Rsa, _) => rsa_keys::parts(self),
            (_, []) => Ok(list(&[&self.public])),
            (_, secret) => Ok(list(&[&self.public, secret])),
        }
    }

    /// The name of its kind, SPKI, and PKCS #8 or nothing.
    pub fn described(&self) -> Result {
        let algorithm = self.kind.algorithm();
        let subject_public_key = BitStringRef::from_bytes(&self.public).map_err(said)?;
        let spki =
            SubjectPublicKeyInfoRef { algorithm, subject_public_key }.to_der().map_err(said)?;
        let name = KINDS[self.kind as usize].1.as_bytes();
        let private = match self.kind {
            _ if self.private.is_empty() => return Ok(list(&[name, &spki])),
            Kind::Rsa => self.private.clone(),
            kind if kind.is_ec() => curves::to_sec1(self, false)?,
            _ => OctetStringRef::new(&self.private).and_then(|it| it.to_der()).map_err(said)?,
        };
        let info = PrivateKeyInfoRef::new(algorithm, OctetStringRef::new(&private).map_err(said)?);
        Ok(list(&[name, &spki, &info.to_der().map_err(said)?]))
    }
}

/// The key as PKCS #1 or SEC 1.
pub fn inner(format: &str, der: &[u8]) -> Result {
    let key = Key::read(format, der)?;
    match key.kind {
        _ if key.private.is_empty() => Ok(key.public),
        Kind::Rsa => Ok(key.private),
        _ => curves::to_sec1(&key, true),
    }
}

/// The fields of a sequence.
fn fields(der: &[u8]) -> Result<Vec<AnyRef<'_>>> {
    let mut reader =
        SliceReader::new(AnyRef::from_der(der).map_err(said)?.value()).map_err(said)?;
    let mut fields = Vec::new();
    while !reader.is_finished() {
        fields.push(AnyRef::decode(&mut reader).map_err(said)?);
    }
    Ok(fields)
}
