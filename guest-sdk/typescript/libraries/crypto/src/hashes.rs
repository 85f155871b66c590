//! Hashes, and what is built on them.

use hkdf::SimpleHkdf;
use hmac::{Hmac, KeyInit, Mac, SimpleHmac};
use sha2::digest::common::hazmat::SerializableState;
use sha2::{Digest, Sha256, Sha512};

use crate::{Result, said};

/// Evaluates the expression with the hash of that name as the type `$H`.
macro_rules! with_one_of {
    ($name:expr, $H:ident => $body:expr, $($known:literal: $type:ty,)*) => {
        match $name {
            $($known => {
                type $H = $type;
                $body
            })*
            other => Err(format!("the hash {other} is not supported here")),
        }
    };
}

/// The hashes of signatures and of OAEP, and the given ones.
macro_rules! with_sha {
    ($name:expr, $H:ident => $body:expr $(, $known:literal: $type:ty)*) => {
        $crate::hashes::with_one_of!($name, $H => $body,
            "sha1": sha1::Sha1, "sha224": sha2::Sha224, "sha256": sha2::Sha256,
            "sha384": sha2::Sha384, "sha512": sha2::Sha512, $($known: $type,)*)
    };
}

macro_rules! with_hash {
    ($name:expr, $H:ident => $body:expr) => {
        with_sha!($name, $H => $body,
            "md5": md5::Md5, "ripemd160": ripemd::Ripemd160,
            "sha512-224": sha2::Sha512_224, "sha512-256": sha2::Sha512_256,
            "sha3-224": sha3::Sha3_224, "sha3-256": sha3::Sha3_256,
            "sha3-384": sha3::Sha3_384, "sha3-512": sha3::Sha3_512)
    };
}

pub(crate) use {with_one_of, with_sha};

/// Goes on from a state, or begins if that is empty. Returns the next state, or the digest.
pub fn absorb(hash: &str, state: &[u8], data: &[u8], is_last: bool) -> Result {
    with_hash!(hash, H => {
        let mut hasher = match state {
            [] => H::new(),
            _ => H::deserialize(state.try_into().map_err(said)?).map_err(said)?,
        };
        hasher.update(data);
        Ok(if is_last { hasher.finalize().to_vec() } else { hasher.serialize().to_vec() })
    })
}

pub fn digest(hash: &str, data: &[u8]) -> Result {
    absorb(hash, &[], data, true)
}

pub fn hmac(hash: &str, key: &[u8], data: &[u8]) -> Result {
    with_hash!(hash, H => {
        let mac = SimpleHmac::<H>::new_from_slice(key).map_err(said)?;
        Ok(mac.chain_update(data).finalize().into_bytes().to_vec())
    })
}

pub fn hkdf(hash: &str, key: &[u8], salt: &[u8], info: &[u8], mut output: Vec<u8>) -> Result {
    with_sha!(hash, H => SimpleHkdf::<H>::new(Some(salt), key).expand(info, &mut output).map_err(said))?;
    Ok(output)
}

pub fn pbkdf2(hash: &str, password: &[u8], salt: &[u8], rounds: u32, mut key: Vec<u8>) -> Result {
    use pbkdf2::pbkdf2 as derive;
    // `Hmac` hashes the padded key once, and so takes half the time. Not every hash has it.
    match hash {
        "sha1" => derive::<Hmac<sha1::Sha1>>(password, salt, rounds, &mut key).map_err(said),
        "sha256" => derive::<Hmac<Sha256>>(password, salt, rounds, &mut key).map_err(said),
        "sha384" => derive::<Hmac<sha2::Sha384>>(password, salt, rounds, &mut key).map_err(said),
        "sha512" => derive::<Hmac<Sha512>>(password, salt, rounds, &mut key).map_err(said),
        _ => {
            with_one_of!(hash, H => derive::<SimpleHmac<H>>(password, salt, rounds, &mut key).map_err(said),
            "md5": md5::Md5, "sha224": sha2::Sha224, "sha3-256": sha3::Sha3_256, "sha3-512": sha3::Sha3_512,)
        }
    }?;
    Ok(key)
}
