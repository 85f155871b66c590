//! ECDSA and ECDH on the curves of NIST, Ed25519 and X25519.

use chacha20::ChaCha20Rng;
use ed25519_dalek::{Signer, Verifier};
use p256::ecdsa::signature::hazmat::{PrehashSigner, PrehashVerifier};
use p256::elliptic_curve::Generate;
use p256::elliptic_curve::sec1::ToSec1Point;
use rsa::pkcs8::der::Encode;
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};

use crate::keys::{Key, Kind};
use crate::{Result, hashes, said};

/// Evaluates the expression with the crate of that curve as `$curve`.
macro_rules! with_curve {
    ($kind:expr, $curve:ident => $body:expr) => {
        match $kind {
            Kind::P256 => {
                use p256 as $curve;
                $body
            }
            Kind::P384 => {
                use p384 as $curve;
                $body
            }
            Kind::P521 => {
                use p521 as $curve;
                $body
            }
            _ => return Err("this kind of key cannot do that".into()),
        }
    };
}

const NO_POINT: &str = "the public key is no point of its curve";
const NO_SECRET: &str = "the private key does not fit its curve";

fn of_32(bytes: &[u8]) -> Result<[u8; 32]> {
    bytes.try_into().map_err(|_| "the key must have 32 bytes".into())
}

pub fn of_point(kind: Kind, point: &[u8]) -> Result<Key> {
    let public = match (kind, point) {
        (Kind::Ed25519 | Kind::X25519, _) => of_32(point)?.to_vec(),
        // The crates also know a compact form, which no standard has.
        (_, [2..=4, ..]) => with_curve!(kind, curve => {
            let key = curve::PublicKey::from_sec1_bytes(point).map_err(|_| NO_POINT)?;
            key.to_sec1_point(false).as_bytes().to_vec()
        }),
        _ => return Err(NO_POINT.into()),
    };
    Ok(Key { kind, public, private: Vec::new() })
}

pub fn of_secret(kind: Kind, secret: &[u8]) -> Result<Key> {
    let mut private = secret.to_vec();
    let public = match kind {
        Kind::Ed25519 => {
            ed25519_dalek::SigningKey::from(of_32(secret)?).verifying_key().as_bytes().to_vec()
        }
        Kind::X25519 => x25519(of_32(secret)?, X25519_BASEPOINT_BYTES).to_vec(),
        _ => with_curve!(kind, curve => {
            let key = curve::SecretKey::from_slice(secret).map_err(|_| NO_SECRET)?;
            private = key.to_bytes().to_vec();
            key.public_key().to_sec1_point(false).as_bytes().to_vec()
        }),
    };
    Ok(Key { kind, public, private })
}

pub fn generate(kind: &str, random: &mut ChaCha20Rng) -> Result<Key> {
    let kind = Kind::named(kind)?;
    let secret = match kind {
        Kind::Ed25519 | Kind::X25519 => <[u8; 32]>::generate_from_rng(random).to_vec(),
        _ => {
            with_curve!(kind, curve => curve::SecretKey::generate_from_rng(random).to_bytes().to_vec())
        }
    };
    of_secret(kind, &secret)
}

pub fn read_sec1(kind: Kind, der: &[u8]) -> Result<Key> {
    let found = sec1::EcPrivateKey::try_from(der).map_err(said)?;
    let key = of_secret(kind, found.private_key)?;
    let is_of_curve = found.parameters.is_none_or(|it| it.named_curve() == Some(kind.oid()));
    let is_its_point = |point| of_point(kind, point).is_ok_and(|it| it.public == key.public);
    if !is_of_curve || !found.public_key.is_none_or(is_its_point) {
        return Err("the public key does not belong to the private one".into());
    }
    Ok(key)
}

/// Within PKCS #8 it does not name its curve.
pub fn to_sec1(key: &Key, names_curve: bool) -> Result {
    let parameters = names_curve.then(|| key.kind.oid().into());
    let (private_key, public_key) = (key.private.as_slice(), Some(key.public.as_slice()));
    sec1::EcPrivateKey { private_key, parameters, public_key }.to_der().map_err(said)
}

/// ECDSA takes its nonce from the key and the message (RFC 6979), so it needs no entropy.
pub fn sign(key: &Key, hash: &str, is_der: bool, data: &[u8]) -> Result {
    if key.kind == Kind::Ed25519 {
        return Ok(ed25519_dalek::SigningKey::from(of_32(&key.private)?)
            .sign(data)
            .to_bytes()
            .into());
    }
    let digest = hashes::digest(hash, data)?;
    with_curve!(key.kind, curve => {
        let signer = curve::ecdsa::SigningKey::from_slice(&key.private).map_err(|_| NO_SECRET)?;
        let signature: curve::ecdsa::Signature = signer.sign_prehash(&digest).map_err(said)?;
        Ok(if is_der { signature.to_der().as_bytes().into() } else { signature.to_vec() })
    })
}

pub fn verify(key: &Key, hash: &str, is_der: bool, data: &[u8], signature: &[u8]) -> Result<bool> {
    if key.kind == Kind::Ed25519 {
        let verified = ed25519_dalek::VerifyingKey::from_bytes(&of_32(&key.public)?)
            .and_then(|key| key.verify(data, &ed25519_dalek::Signature::from_slice(signature)?));
        return Ok(verified.is_ok());
    }
    let digest = hashes::digest(hash, data)?;
    with_curve!(key.kind, curve => {
        use curve::ecdsa::{Signature, VerifyingKey};
        let verifier = VerifyingKey::from_sec1_bytes(&key.public).map_err(|_| NO_POINT)?;
        let read = if is_der { Signature::from_der(signature) } else { Signature::from_slice(signature) };
        Ok(read.and_then(|signature| verifier.verify_prehash(&digest, &signature)).is_ok())
    })
}

pub fn agree(own: &Key, other: &Key) -> Result {
    if own.kind != other.kind {
        return Err("the two keys are of different curves".into());
    }
    if own.kind == Kind::X25519 {
        let secret = x25519(of_32(&own.private)?, of_32(&other.public)?);
        let is_zero = secret.iter().fold(0, |all, byte| all | byte) == 0;
        return if is_zero {
            Err("the public key has a small order".into())
        } else {
            Ok(secret.into())
        };
    }
    with_curve!(own.kind, curve => {
        let secret = curve::SecretKey::from_slice(&own.private).map_err(|_| NO_SECRET)?;
        let public = curve::PublicKey::from_sec1_bytes(&other.public).map_err(|_| NO_POINT)?;
        Ok(secret.diffie_hellman(&public).raw_secret_bytes().to_vec())
    })
}
