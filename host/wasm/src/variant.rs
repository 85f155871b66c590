//! The ways in which a module can be compiled. Each has an engine of its own, and its own files in the cache.

use crate::guarded::MemoryBounds;
use stead_common::Digest;

/// Whether compiled code gives the same results on every processor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArithmeticMode {
    /// NaNs are canonical, and there are no relaxed vector instructions. A replay needs that.
    Reproducible,
    /// Floats take less than half the time.
    Native,
}

/// The settings of the compiler that differ between modules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CodeVariant {
    pub bounds: MemoryBounds,
    pub arithmetic: ArithmeticMode,
}

impl CodeVariant {
    /// The variant for a module without properties.
    pub const PLAIN: Self =
        Self { bounds: MemoryBounds::Checked, arithmetic: ArithmeticMode::Reproducible };

    const GUARDED_BIT: u8 = 1;
    const NATIVE_BIT: u8 = 2;

    /// The form in which the compiler's process gets it.
    pub fn to_byte(self) -> u8 {
        let mut byte = 0;
        if self.bounds == MemoryBounds::Guarded {
            byte |= Self::GUARDED_BIT;
        }
        if self.arithmetic == ArithmeticMode::Native {
            byte |= Self::NATIVE_BIT;
        }
        byte
    }

    pub fn from_byte(byte: u8) -> Self {
        let mut variant = Self::PLAIN;
        if byte & Self::GUARDED_BIT != 0 {
            variant.bounds = MemoryBounds::Guarded;
        }
        if byte & Self::NATIVE_BIT != 0 {
            variant.arithmetic = ArithmeticMode::Native;
        }
        variant
    }

    /// The cache key of a module's compiled code. wasmtime itself would load code that treats NaNs in another way.
    pub fn cache_key(self, code: Digest) -> Digest {
        let mut key = code;
        if self.bounds == MemoryBounds::Guarded {
            key = Digest::of(format!("{key} with guard regions").as_bytes());
        }
        if self.arithmetic == ArithmeticMode::Native {
            key = Digest::of(format!("{key} with native arithmetic").as_bytes());
        }
        key
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn each_variant_reaches_the_compiler_and_has_its_own_cache_key() {
        let mut keys = HashSet::new();
        for bounds in [MemoryBounds::Checked, MemoryBounds::Guarded] {
            for arithmetic in [ArithmeticMode::Reproducible, ArithmeticMode::Native] {
                let variant = CodeVariant { bounds, arithmetic };
                assert_eq!(CodeVariant::from_byte(variant.to_byte()), variant);
                assert!(keys.insert(variant.cache_key(Digest::of(b"code"))));
            }
        }
    }
}
