//! The cores of the packages `bcryptjs` and `argon2`, which read and write the text of a hash themselves.

use argon2::{Argon2, AssociatedData, Error, ParamsBuilder};

use crate::{Result, said};

/// `key` is the password with the zero at its end. Only its first 72 bytes count.
pub fn bcrypt(key: &[u8], salt: &[u8], cost: u32) -> Result {
    let (Ok(salt), 4..=31) = (salt.try_into(), cost) else {
        return Err("bcrypt needs a salt of 16 bytes and a cost of 4 to 31".into());
    };
    let key = if key.is_empty() { &[0] } else { key.get(..72).unwrap_or(key) };
    Ok(bcrypt::bcrypt(cost, salt, key).into())
}

pub fn argon2(
    variant: &str,
    [password, salt, secret, data]: [&[u8]; 4],
    [version, kib, passes, lanes]: [u32; 4],
    mut key: Vec<u8>,
) -> Result {
    let mut fill = || {
        let mut builder = ParamsBuilder::new();
        builder.m_cost(kib).t_cost(passes).p_cost(lanes).data(AssociatedData::new(data)?);
        Argon2::new_with_secret(secret, variant.parse()?, version.try_into()?, builder.build()?)?
            .hash_password_into(password, salt, &mut key)
    };
    match fill() {
        Ok(()) => Ok(key),
        // The advice has room for two, since the allocator may have split the memory of an earlier hash.
        Err(Error::OutOfMemory) => Err(format!(
            "Argon2 needs {} MiB, more than this function has left: give it the option \
             memoryMaxMib: {}, or lower memoryCost",
            kib >> 10,
            (kib >> 9) + 64
        )),
        Err(error) => Err(said(error)),
    }
}
