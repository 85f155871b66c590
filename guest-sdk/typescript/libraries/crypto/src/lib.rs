//! RustCrypto, behind `crypto.subtle` and `node:crypto`. The callers are in `src/platform/crypto` of the SDK.
//!
//! Numbers arrive in decimal, and an asymmetric key as PKCS #8 or SPKI. No input may cause a panic.

mod ciphers;
mod curves;
mod hashes;
mod keys;
mod passwords;
mod rsa_keys;

use std::str::{self, FromStr};

use chacha20::ChaCha20Rng;
use chacha20::rand_core::SeedableRng;
use ctutils::CtEq;
use sha2::{Digest, Sha256};

use crate::keys::{Key, Kind};

type Result<T = Vec<u8>> = std::result::Result<T, String>;

stead_library::export!(handle);

fn handle(operation: &str, arguments: &[&[u8]]) -> Result {
    match (operation, arguments) {
        ("equal", [one, other]) => Ok(flag(one.ct_eq(*other).into())),

        ("absorb", [hash, state, data]) => hashes::absorb(text(hash), state, data, false),
        ("digest", [hash, state, data]) => hashes::absorb(text(hash), state, data, true),
        ("hmac", [hash, key, data]) => hashes::hmac(text(hash), key, data),
        ("hkdf", [hash, key, salt, info, length]) => {
            hashes::hkdf(text(hash), key, salt, info, output(length)?)
        }
        ("pbkdf2", [hash, password, salt, rounds, length]) => {
            hashes::pbkdf2(text(hash), password, salt, number(rounds)?, output(length)?)
        }
        ("scrypt", [password, salt, log_n, r, p, length]) => {
            let cost = scrypt::Params::new(number(log_n)?, number(r)?, number(p)?).map_err(said)?;
            let mut key = output(length)?;
            scrypt::scrypt(password, salt, &cost, &mut key).map_err(said)?;
            Ok(key)
        }
        ("bcrypt", [key, salt, cost]) => passwords::bcrypt(key, salt, number(cost)?),
        ("argon2", [variant, password, salt, secret, data, version, m, t, p, length]) => {
            let numbers = [number(version)?, number(m)?, number(t)?, number(p)?];
            let inputs = [*password, *salt, *secret, *data];
            passwords::argon2(text(variant), inputs, numbers, output(length)?)
        }

        ("ecb-encrypt", [key, data]) => ciphers::ecb(key, data, true),
        ("ecb-decrypt", [key, data]) => ciphers::ecb(key, data, false),
        ("cbc-encrypt", [key, iv, data]) => ciphers::cbc(key, iv, data, true),
        ("cbc-decrypt", [key, iv, data]) => ciphers::cbc(key, iv, data, false),
        ("unpad", [block]) => ciphers::unpad(block),
        ("ctr", [key, counter, offset, data]) => ciphers::ctr(key, counter, number(offset)?, data),
        ("gcm-seal", [key, iv, aad, data]) => ciphers::gcm_seal(key, iv, aad, data),
        ("gcm-stream", [key, iv, offset, data]) => {
            ciphers::gcm_stream(key, iv, number(offset)?, data)
        }
        ("wrap", [key, data]) => ciphers::wrap(key, data),
        ("unwrap", [key, data]) => ciphers::unwrap(key, data),

        ("read", [format, der]) => Key::read(text(format), der)?.described(),
        ("build", [kind, parts @ ..]) => Key::of_parts(text(kind), parts)?.described(),
        ("of-secret", [kind, secret]) => {
            curves::of_secret(Kind::named(text(kind))?, secret)?.described()
        }
        ("parts", [format, der]) => Key::read(text(format), der)?.parts(),
        ("inner", [format, der]) => keys::inner(text(format), der),
        ("generate", [kind, seed]) => {
            curves::generate(text(kind), &mut generator(&[seed]))?.described()
        }
        ("generate", [b"RSA", seed, bits, exponent]) => {
            rsa_keys::generate(&mut generator(&[seed]), number(bits)?, exponent)?.described()
        }

        ("sign", [pkcs8, hash, encoding, data]) => {
            curves::sign(&Key::read("pkcs8", pkcs8)?, text(hash), *encoding == b"der", data)
        }
        ("verify", [spki, hash, encoding, data, signature]) => {
            let key = Key::read("spki", spki)?;
            curves::verify(&key, text(hash), *encoding == b"der", data, signature).map(flag)
        }
        ("agree", [pkcs8, spki]) => {
            curves::agree(&Key::read("pkcs8", pkcs8)?, &Key::read("spki", spki)?)
        }

        // The last argument is entropy, if there is some. It only seeds the generator.
        ("rsa-sign", [pkcs8, hash, padding, data, _]) => {
            rsa_keys::sign(&mut generator(arguments), pkcs8, text(hash), padding, data)
        }
        ("rsa-verify", [spki, hash, padding, data, signature]) => {
            rsa_keys::verify(spki, text(hash), padding, data, signature).map(flag)
        }
        ("rsa-encrypt", [spki, hash, label, data, _]) => {
            rsa_keys::encrypt(&mut generator(arguments), spki, text(hash), label, data)
        }
        ("rsa-decrypt", [pkcs8, hash, label, data, _]) => {
            rsa_keys::decrypt(&mut generator(arguments), pkcs8, text(hash), label, data)
        }
        _ => Err(format!("there is no operation {operation} with {} arguments", arguments.len())),
    }
}

/// With a private key among the seeds, blinding stays secret even where there is no entropy.
fn generator(seeds: &[&[u8]]) -> ChaCha20Rng {
    let all = seeds.iter().fold(Sha256::new(), |all, seed| all.chain_update(Sha256::digest(seed)));
    ChaCha20Rng::from_seed(all.finalize().into())
}

fn text(bytes: &[u8]) -> &str {
    str::from_utf8(bytes).unwrap_or_default()
}

fn number<T: FromStr>(digits: &[u8]) -> Result<T> {
    text(digits).parse().map_err(|_| format!("the number {} is out of range", text(digits)))
}

/// Room for a derived key.
fn output(length: &[u8]) -> Result {
    const BYTES_MAX: usize = 16 << 20;
    match number(length)? {
        length @ ..=BYTES_MAX => Ok(vec![0; length]),
        _ => Err(format!("a derived key has at most {BYTES_MAX} bytes")),
    }
}

fn flag(is_true: bool) -> Vec<u8> {
    vec![is_true.into()]
}

/// Each item follows its length, which has four bytes, the lowest first.
fn list(items: &[&[u8]]) -> Vec<u8> {
    items.iter().flat_map(|item| [&(item.len() as u32).to_le_bytes(), *item].concat()).collect()
}

fn said(error: impl ToString) -> String {
    error.to_string()
}
