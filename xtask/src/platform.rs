//! The platforms of the host, whose names each kind of package writes in its own way.

use anyhow::Context;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Platform {
    LinuxX64,
    LinuxArm64,
    DarwinArm64,
    DarwinX64,
}

impl Platform {
    pub const ALL: [Self; 4] =
        [Self::LinuxX64, Self::LinuxArm64, Self::DarwinArm64, Self::DarwinX64];

    pub fn of_this_machine() -> anyhow::Result<Self> {
        let (arch, os) = (std::env::consts::ARCH, std::env::consts::OS);
        let found = Self::ALL.into_iter().find(|platform| platform.is_this_machine());
        found.with_context(|| {
            format!("there are no packages for {os} on {arch}; use `cargo xtask install`")
        })
    }

    pub fn is_this_machine(self) -> bool {
        self.archive() == format!("{}-{}", std::env::consts::ARCH, std::env::consts::OS)
    }

    pub fn is_macos(self) -> bool {
        matches!(self, Self::DarwinArm64 | Self::DarwinX64)
    }

    fn is_arm(self) -> bool {
        matches!(self, Self::LinuxArm64 | Self::DarwinArm64)
    }

    pub fn target(self) -> &'static str {
        match self {
            Self::LinuxX64 => "x86_64-unknown-linux-gnu",
            Self::LinuxArm64 => "aarch64-unknown-linux-gnu",
            Self::DarwinArm64 => "aarch64-apple-darwin",
            Self::DarwinX64 => "x86_64-apple-darwin",
        }
    }

    fn arch(self) -> &'static str {
        if self.is_arm() { "aarch64" } else { "x86_64" }
    }

    /// `x86_64-linux`
    pub fn archive(self) -> String {
        format!("{}-{}", self.arch(), if self.is_macos() { "macos" } else { "linux" })
    }

    /// `linux-x64`
    pub fn npm(self) -> String {
        let os = if self.is_macos() { "darwin" } else { "linux" };
        format!("{os}-{}", if self.is_arm() { "arm64" } else { "x64" })
    }

    pub fn debian(self) -> Option<&'static str> {
        (!self.is_macos()).then_some(if self.is_arm() { "arm64" } else { "amd64" })
    }

    /// `manylinux_2_34_x86_64`
    pub fn python(self, binary: &[u8]) -> anyhow::Result<String> {
        Ok(match self {
            Self::DarwinArm64 | Self::DarwinX64 => {
                let major = oldest_macos(binary).context("the binary names no version of macOS")?;
                format!("macosx_{major}_0_{}", if self.is_arm() { "arm64" } else { "x86_64" })
            }
            _ => format!("manylinux_2_{}_{}", glibc_minor(binary)?, self.arch()),
        })
    }
}

/// The second number of the oldest glibc that the binary runs with. The linker writes that of each symbol: `GLIBC_2.34`.
pub fn glibc_minor(binary: &[u8]) -> anyhow::Result<u32> {
    const NAME: &[u8] = b"GLIBC_2.";
    let named = binary.windows(NAME.len()).enumerate().filter(|(_, bytes)| *bytes == NAME);
    let minor = named.filter_map(|(at, _)| {
        let digits = binary[at + NAME.len()..].iter().take_while(|byte| byte.is_ascii_digit());
        String::from_utf8(digits.copied().collect()).ok()?.parse().ok()
    });
    minor.max().context("the binary names no version of glibc")
}

/// Reads the load commands of a Mach-O file. Wheels for Intel's Macs begin at 11 too.
fn oldest_macos(binary: &[u8]) -> Option<u32> {
    const BUILD_VERSION: u32 = 0x32;
    const VERSION_MIN: u32 = 0x24;
    let word = |at: usize| Some(u32::from_le_bytes(*binary.get(at..)?.first_chunk()?));
    let mut at = 32;
    for _ in 0..word(16)? {
        match word(at)? {
            BUILD_VERSION => return Some((word(at + 12)? >> 16).max(11)),
            VERSION_MIN => return Some((word(at + 8)? >> 16).max(11)),
            _ => at += word(at + 4)? as usize,
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_version_of_glibc_counts() {
        let binary = b"\0GLIBC_2.2.5\0GLIBC_2.34\0GLIBC_2.9\0GLIBC_PRIVATE";
        assert_eq!(Platform::LinuxArm64.python(binary).unwrap(), "manylinux_2_34_aarch64");
        assert!(glibc_minor(b"musl").is_err());
    }

    #[test]
    fn a_wheel_for_macos_has_the_version_that_the_binary_needs() {
        let words = [0xfeed_facf_u32, 0, 0, 0, 2, 0, 0, 0, 0x19, 12, 0, 0x32, 24, 1, 13 << 16];
        let binary = words.map(u32::to_le_bytes).concat();
        assert_eq!(Platform::DarwinArm64.python(&binary).unwrap(), "macosx_13_0_arm64");
        assert!(Platform::DarwinX64.python(&binary[..40]).is_err());
    }
}
