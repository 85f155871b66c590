//! RSA: signatures with PKCS #1 v1.5 and PSS, and encryption with OAEP.

use chacha20::ChaCha20Rng;
use rsa::pkcs1::{EncodeRsaPrivateKey, EncodeRsaPublicKey, RsaPrivateKeyRef, RsaPublicKeyRef};
use rsa::pkcs8::der::Decode;
use rsa::pkcs8::{DecodePublicKey, PrivateKeyInfoRef};
use rsa::traits::PublicKeyParts;
use rsa::{BoxedUint, Oaep, Pkcs1v15Sign, PrivateKey, Pss, PublicKey};

use crate::hashes::{self, with_sha};
use crate::keys::{Key, Kind};
use crate::{Result, list, number, said};

const SIZES: &str = "an RSA key must have 1024 to 8192 bits";

fn integer(bytes: &[u8]) -> Result<BoxedUint> {
    let digits = &bytes[bytes.iter().take_while(|byte| **byte == 0).count()..];
    match digits.len() {
        0 => Err("a number of the key is zero".into()),
        1..=1024 => BoxedUint::from_be_slice(digits, 8 * digits.len() as u32).map_err(said),
        _ => Err(SIZES.into()),
    }
}

fn public_key(n: &[u8], e: &[u8]) -> Result<PublicKey> {
    PublicKey::new(integer(n)?, integer(e)?).map_err(|error| match error {
        rsa::Error::ModulusTooSmall | rsa::Error::ModulusTooLarge => SIZES.into(),
        other => said(other),
    })
}

fn private_key([n, e, d, p, q]: [&[u8]; 5]) -> Result<PrivateKey> {
    public_key(n, e)?;
    let (n, e, d, primes) = (integer(n)?, integer(e)?, integer(d)?, vec![integer(p)?, integer(q)?]);
    if primes.iter().all(|prime| prime.bit_width_vartime() <= n.bit_width_vartime().div_ceil(2)) {
        PrivateKey::from_components(n, e, d, primes).map_err(said)
    } else {
        PrivateKey::from_components_with_wide_primes(n, e, d, primes).map_err(said)
    }
}

fn of_pkcs1(der: &[u8]) -> Result<PrivateKey> {
    let it = RsaPrivateKeyRef::from_der(der).map_err(said)?;
    if it.other_prime_infos.is_some() {
        return Err("RSA keys with more than two primes are not supported".into());
    }
    let parts = [it.modulus, it.public_exponent, it.private_exponent, it.prime1, it.prime2];
    private_key(parts.map(|part| part.as_bytes()))
}

fn of_pkcs8(der: &[u8]) -> Result<PrivateKey> {
    of_pkcs1(PrivateKeyInfoRef::from_der(der).map_err(said)?.private_key.as_bytes())
}

fn public_only(key: &PublicKey) -> Result<Key> {
    let public = key.to_pkcs1_der().map_err(said)?.into_vec();
    Ok(Key { kind: Kind::Rsa, public, private: Vec::new() })
}

fn whole(key: &PrivateKey) -> Result<Key> {
    let private = key.to_pkcs1_der().map_err(said)?.as_bytes().to_vec();
    Ok(Key { private, ..public_only(key.as_public_key())? })
}

pub fn read_public(der: &[u8]) -> Result<Key> {
    let key = RsaPublicKeyRef::from_der(der).map_err(said)?;
    of_parts(&[key.modulus.as_bytes(), key.public_exponent.as_bytes()])
}

pub fn read_private(der: &[u8]) -> Result<Key> {
    whole(&of_pkcs1(der)?)
}

pub fn of_parts(parts: &[&[u8]]) -> Result<Key> {
    match parts {
        [n, e] => public_only(&public_key(n, e)?),
        _ => whole(&private_key(parts.try_into().map_err(said)?)?),
    }
}

pub fn parts(key: &Key) -> Result {
    if key.private.is_empty() {
        let it = RsaPublicKeyRef::from_der(&key.public).map_err(said)?;
        return Ok(list(&[it.modulus.as_bytes(), it.public_exponent.as_bytes()]));
    }
    let it = RsaPrivateKeyRef::from_der(&key.private).map_err(said)?;
    let parts = [
        it.modulus,
        it.public_exponent,
        it.private_exponent,
        it.prime1,
        it.prime2,
        it.exponent1,
        it.exponent2,
        it.coefficient,
    ];
    Ok(list(&parts.map(|part| part.as_bytes())))
}

pub fn generate(random: &mut ChaCha20Rng, bits: usize, exponent: &[u8]) -> Result<Key> {
    if !(PublicKey::MIN_SIZE..=PublicKey::MAX_SIZE).contains(&bits) {
        return Err(SIZES.into());
    }
    // With an even one the search would never end.
    let is_odd = exponent.last().is_some_and(|byte| byte & 1 == 1);
    let exponent = integer(exponent)?;
    if !is_odd || !(2..=32).contains(&exponent.bit_width_vartime()) {
        return Err("the public exponent must be odd, from 3 to 4294967295; 65537 is usual".into());
    }
    whole(&PrivateKey::new_with_exp(random, bits, exponent).map_err(said)?)
}

/// The salt of PSS, in bytes. No key has room for 1,024.
fn salt_length(padding: &[u8]) -> Result<usize> {
    Ok(number::<u32>(padding)?.min(1024) as usize)
}

/// `padding` is `pkcs1`, or for PSS the length of the salt or `auto`, which is the longest.
pub fn sign(
    random: &mut ChaCha20Rng,
    pkcs8: &[u8],
    hash: &str,
    padding: &[u8],
    data: &[u8],
) -> Result {
    let (key, digest) = (of_pkcs8(pkcs8)?, hashes::digest(hash, data)?);
    let salt = match padding {
        b"pkcs1" => {
            let scheme = with_sha!(hash, H => Ok(Pkcs1v15Sign::new::<H>()))?;
            return key.sign_with_rng(random, scheme, &digest).map_err(said);
        }
        b"auto" => {
            let room = (key.n().bit_width_vartime() as usize - 1).div_ceil(8);
            room.saturating_sub(digest.len() + 2)
        }
        _ => salt_length(padding)?,
    };
    with_sha!(hash, H => key.sign_with_rng(random, Pss::<H>::new_with_salt(salt), &digest).map_err(said))
}

/// Here `auto` accepts a salt of any length.
pub fn verify(
    spki: &[u8],
    hash: &str,
    padding: &[u8],
    data: &[u8],
    signature: &[u8],
) -> Result<bool> {
    let key = PublicKey::from_public_key_der(spki).map_err(said)?;
    let digest = hashes::digest(hash, data)?;
    let salt_len = match padding {
        b"pkcs1" => {
            let scheme = with_sha!(hash, H => Ok(Pkcs1v15Sign::new::<H>()))?;
            return Ok(key.verify(scheme, &digest, signature).is_ok());
        }
        b"auto" => None,
        _ => Some(salt_length(padding)?),
    };
    with_sha!(hash, H => Ok(key.verify(Pss::<H> { salt_len, ..Pss::new() }, &digest, signature).is_ok()))
}

pub fn encrypt(
    random: &mut ChaCha20Rng,
    spki: &[u8],
    hash: &str,
    label: &[u8],
    data: &[u8],
) -> Result {
    let key = PublicKey::from_public_key_der(spki).map_err(said)?;
    with_sha!(hash, H => key.encrypt(random, Oaep::<H>::new_with_label(label), data).map_err(said))
}

pub fn decrypt(
    random: &mut ChaCha20Rng,
    pkcs8: &[u8],
    hash: &str,
    label: &[u8],
    data: &[u8],
) -> Result {
    let key = of_pkcs8(pkcs8)?;
    let plain = with_sha!(hash, H => {
        key.decrypt_blinded(random, Oaep::<H>::new_with_label(label), data).map_err(said)
    })?;
    // The crate does not check that the block begins with a zero. Only a block that is otherwise
    // valid gets here, so this is no oracle for Manger's attack.
    let number = BoxedUint::from_be_slice(data, key.n_bits_precision()).map_err(said)?;
    let block = rsa::hazmat::rsa_decrypt_and_check(&key, Some(random), &number).map_err(said)?;
    if block.bit_width() as usize > 8 * (key.size() - 1) {
        return Err(said(rsa::Error::Decryption));
    }
    Ok(plain)
}
