//! The modes of AES.

use aes::cipher::block_padding::{Padding, Pkcs7};
use aes::cipher::consts::{U8, U12, U16, U24, U32, U64, U96, U128};
use aes::cipher::{
    BlockCipherDecrypt, BlockCipherEncrypt, BlockModeDecrypt, BlockModeEncrypt, KeyInit, KeyIvInit,
    StreamCipher, StreamCipherSeek,
};
use aes::{Aes128, Aes192, Aes256, Block};
use aes_gcm::{AeadInOut, AesGcm};
use aes_kw::AesKw;

use crate::{Result, said};

/// Evaluates the expression with the AES for that key as the type `$A`.
macro_rules! with_aes {
    ($key:expr, $A:ident => $body:expr) => {
        with_aes!($key, $A => $body, 16: Aes128, 24: Aes192, 32: Aes256)
    };
    ($key:expr, $A:ident => $body:expr, $($length:literal: $type:ty),*) => {
        match $key.len() {
            $($length => {
                type $A = $type;
                $body
            })*
            _ => return Err("a key of AES has 16, 24 or 32 bytes".into()),
        }
    };
}

fn blocks(data: &mut [u8]) -> Result<&mut [Block]> {
    match Block::slice_as_chunks_mut(data) {
        (blocks, []) => Ok(blocks),
        _ => Err("the length of the data is no multiple of 16 bytes".into()),
    }
}

pub fn ecb(key: &[u8], data: &[u8], encrypts: bool) -> Result {
    let mut data = data.to_vec();
    let blocks = blocks(&mut data)?;
    with_aes!(key, A => {
        let aes = A::new_from_slice(key).map_err(said)?;
        if encrypts { aes.encrypt_blocks(blocks) } else { aes.decrypt_blocks(blocks) }
    });
    Ok(data)
}

/// Without padding.
pub fn cbc(key: &[u8], iv: &[u8], data: &[u8], encrypts: bool) -> Result {
    let mut data = data.to_vec();
    let blocks = blocks(&mut data)?;
    with_aes!(key, A => if encrypts {
        cbc::Encryptor::<A>::new_from_slices(key, iv).map_err(said)?.encrypt_blocks(blocks)
    } else {
        cbc::Decryptor::<A>::new_from_slices(key, iv).map_err(said)?.decrypt_blocks(blocks)
    });
    Ok(data)
}

pub fn unpad(block: &[u8]) -> Result {
    let unpadded = (block.len() == 16).then(|| Pkcs7::raw_unpad(block).ok()).flatten();
    unpadded.map(Vec::from).ok_or_else(|| "bad decrypt".into())
}

/// `offset` is the number of bytes before the data.
pub fn ctr(key: &[u8], counter: &[u8], offset: u32, data: &[u8]) -> Result {
    with_aes!(key, A => stream::<ctr::Ctr128BE<A>>(key, counter, offset, data))
}

fn stream<S>(key: &[u8], counter: &[u8], offset: u32, data: &[u8]) -> Result
where
    S: KeyIvInit + StreamCipher + StreamCipherSeek,
{
    let mut data = data.to_vec();
    let mut cipher = S::new_from_slices(key, counter).map_err(said)?;
    cipher.try_seek(offset).map_err(said)?;
    cipher.try_apply_keystream(&mut data).map_err(said)?;
    Ok(data)
}

/// The ciphertext, and then the tag of 16 bytes.
pub fn gcm_seal(key: &[u8], iv: &[u8], aad: &[u8], data: &[u8]) -> Result {
    // The length of the IV is a type, so each one costs code.
    with_aes!(key, A => match iv.len() {
        8 => seal::<AesGcm<A, U8>>(key, iv, aad, data),
        12 => seal::<AesGcm<A, U12>>(key, iv, aad, data),
        16 => seal::<AesGcm<A, U16>>(key, iv, aad, data),
        24 => seal::<AesGcm<A, U24>>(key, iv, aad, data),
        32 => seal::<AesGcm<A, U32>>(key, iv, aad, data),
        64 => seal::<AesGcm<A, U64>>(key, iv, aad, data),
        96 => seal::<AesGcm<A, U96>>(key, iv, aad, data),
        128 => seal::<AesGcm<A, U128>>(key, iv, aad, data),
        other => Err(format!(
            "an IV of {other} bytes is not supported for AES-GCM; use 12, or 8, 16, 24, 32, 64, 96 or 128"
        )),
    })
}

fn seal<G: KeyInit + AeadInOut>(key: &[u8], iv: &[u8], aad: &[u8], data: &[u8]) -> Result {
    let mut data = data.to_vec();
    let (gcm, iv) = (G::new_from_slice(key).map_err(said)?, iv.try_into().map_err(said)?);
    let tag = gcm.encrypt_inout_detached(iv, aad, data.as_mut_slice().into()).map_err(said)?;
    data.extend_from_slice(&tag);
    Ok(data)
}

/// Encrypts or decrypts a part of a message, without its tag. `aes-gcm` takes only whole messages,
/// but its first block of zeros is the encrypted first counter.
pub fn gcm_stream(key: &[u8], iv: &[u8], offset: u32, data: &[u8]) -> Result {
    let counter = ecb(key, &gcm_seal(key, iv, &[], &[0; 16])?[..16], false)?;
    with_aes!(key, A => stream::<ctr::Ctr32BE<A>>(key, &counter, offset, data))
}

pub fn wrap(key: &[u8], data: &[u8]) -> Result {
    if data.len() < 16 {
        return Err("AES-KW wraps at least 16 bytes".into());
    }
    let mut wrapped = vec![0; data.len() + 8];
    with_aes!(key, A => AesKw::<A>::new_from_slice(key).map_err(said)?.wrap_key(data, &mut wrapped))
        .map_err(|_| "AES-KW wraps only a multiple of 8 bytes")?;
    Ok(wrapped)
}

pub fn unwrap(key: &[u8], wrapped: &[u8]) -> Result {
    if wrapped.len() < 24 {
        return Err("a key that AES-KW has wrapped has at least 24 bytes".into());
    }
    let mut data = vec![0; wrapped.len() - 8];
    with_aes!(key, A => AesKw::<A>::new_from_slice(key).map_err(said)?.unwrap_key(wrapped, &mut data))
        .map_err(said)?;
    Ok(data)
}
