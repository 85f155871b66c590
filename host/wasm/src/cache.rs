//! Compiled modules on disk.
//!
//! The host runs the code that it loads from here, so it must be sure to have written it: each file
//! begins with an HMAC, whose key lies in the same private directory. If a file is damaged or was
//! changed, the module is compiled again and the file overwritten.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Context;
use ring::hmac;

use crate::limits;
use crate::validate::ModuleInfo;
use stead_common::Digest;

const KEY_FILE: &str = "key";
const KEY_BYTES: usize = 32;
const TAG_BYTES: usize = 32;

pub struct Cache {
    dir: PathBuf,
    key: [u8; KEY_BYTES],
    /// Differs between engines that cannot run each other's compiled code.
    compatibility: u64,
    written: AtomicU64,
}

impl Cache {
    pub fn open(dir: &Path, engine: &wasmtime::Engine) -> anyhow::Result<Self> {
        let mut hasher = DefaultHasher::new();
        engine.precompile_compatibility_hash().hash(&mut hasher);
        ModuleInfo::BYTES.hash(&mut hasher);
        make_private(dir)
            .with_context(|| format!("cannot use {} for compiled modules", dir.display()))?;
        let mut cache = Self {
            dir: dir.to_owned(),
            key: [0; KEY_BYTES],
            compatibility: hasher.finish(),
            written: AtomicU64::new(0),
        };
        cache.key = cache.load_key()?;
        Ok(cache)
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The compiled code, if this host wrote it. Blocks.
    pub fn read(&self, digest: &Digest) -> Option<Vec<u8>> {
        let name = self.name(digest);
        match self.read_checked(&name) {
            Ok(compiled) => Some(compiled),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => {
                tracing::warn!(file = name, %error, "cannot read a cached module: compiling it again");
                None
            }
        }
    }

    /// If this fails, the next start has to compile the module again. Blocks.
    pub fn write(&self, digest: &Digest, compiled: &[u8]) {
        self.write_named(&self.name(digest), compiled);
    }

    fn write_named(&self, name: &str, compiled: &[u8]) {
        let tag = self.mac(name, compiled);
        if let Err(error) = self.replace(name, &[tag.as_ref(), compiled]) {
            tracing::warn!(file = name, %error, "cannot write a compiled module to the cache");
        }
        if let Err(error) = self.evict(limits::COMPILED_CACHE_BYTES_MAX) {
            tracing::warn!(%error, "cannot remove old compiled modules from the cache");
        }
    }

    /// Compiled functions for a module of this SDK. Empty if there are none. Blocks.
    pub fn read_functions(&self, sdk: &str) -> Vec<u8> {
        self.read_checked(&self.functions_name(sdk)).unwrap_or_default()
    }

    /// Replaces the compiled functions. If this fails, later modules take longer to compile. Blocks.
    pub fn write_functions(&self, sdk: &str, functions: &[u8]) {
        self.write_named(&self.functions_name(sdk), functions);
    }

    /// Languages share no functions, so none has to read those of another, or can displace them.
    fn functions_name(&self, sdk: &str) -> String {
        let language = sdk.split_once('/').map_or(sdk, |(name, _)| name);
        format!("functions-{}", self.name(&Digest::of(language.as_bytes())))
    }

    fn name(&self, digest: &Digest) -> String {
        format!("{digest}-{:016x}.compiled", self.compatibility)
    }

    /// The HMAC includes the name, so that one file cannot replace another.
    fn mac(&self, name: &str, compiled: &[u8]) -> hmac::Tag {
        let mut mac = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, &self.key));
        mac.update(name.as_bytes());
        mac.update(&[0]);
        mac.update(compiled);
        mac.sign()
    }

    fn read_checked(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut file = open_no_follow(&self.dir.join(name))?;
        let mut tag = [0; TAG_BYTES];
        file.read_exact(&mut tag)?;
        let mut compiled = Vec::new();
        file.take(limits::COMPILED_BYTES_MAX as u64 + 1).read_to_end(&mut compiled)?;
        if compiled.len() > limits::COMPILED_BYTES_MAX {
            return Err(invalid_data("the file is too large"));
        }
        // The time that it takes to compare digests tells nothing about the tags.
        if Digest::of(self.mac(name, &compiled).as_ref()) != Digest::of(&tag) {
            return Err(invalid_data("this host did not write the file"));
        }
        Ok(compiled)
    }

    fn replace(&self, name: &str, parts: &[&[u8]]) -> io::Result<()> {
        let number = self.written.fetch_add(1, Ordering::Relaxed);
        let temporary = self.dir.join(format!("{}.{}.{number}", name, std::process::id()));
        let written = (|| {
            let mut file =
                OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
            for part in parts {
                file.write_all(part)?;
            }
            // The HMAC finds compiled code that a power failure has damaged.
            if name.starts_with(KEY_FILE) {
                file.sync_all()?;
            }
            fs::rename(&temporary, self.dir.join(name))
        })();
        if written.is_err() {
            let _ = fs::remove_file(&temporary);
        }
        written
    }

    /// Removes the oldest files until the rest fits. This also removes files of older versions of
    /// the host, and files that a crash left half written.
    fn evict(&self, bytes_max: u64) -> io::Result<()> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            let metadata = entry.metadata()?;
            if metadata.is_file() && entry.file_name() != KEY_FILE {
                files.push((metadata.modified()?, metadata.len(), entry.path()));
            }
        }
        files.sort();
        let mut bytes: u64 = files.iter().map(|(_, length, _)| length).sum();
        for (_, length, path) in files {
            if bytes <= bytes_max {
                break;
            }
            match fs::remove_file(path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => bytes -= length,
            }
        }
        Ok(())
    }

    fn load_key(&self) -> anyhow::Result<[u8; KEY_BYTES]> {
        let mut key = [0; KEY_BYTES];
        let path = self.dir.join(KEY_FILE);
        let read = open_no_follow(&path).and_then(|mut file| file.read_exact(&mut key));
        if read.is_ok() {
            return Ok(key);
        }
        getrandom::fill(&mut key).context("the operating system gives no random bytes")?;
        let is_missing = read.is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
        let written = self.write_key(&key, is_missing);
        match written.with_context(|| format!("cannot write {}", path.display()))? {
            true => Ok(key),
            // Another host that shares the directory was faster.
            false => self.load_key(),
        }
    }

    /// Returns whether the key is in place. If none was there before, one that is there now stays.
    fn write_key(&self, key: &[u8], is_missing: bool) -> io::Result<bool> {
        if !is_missing {
            return self.replace(KEY_FILE, &[key]).map(|()| true);
        }
        let new = format!("{KEY_FILE}.new.{}", std::process::id());
        self.replace(&new, &[key])?;
        let linked = fs::hard_link(self.dir.join(&new), self.dir.join(KEY_FILE));
        fs::remove_file(self.dir.join(&new))?;
        match linked {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
            // Some file systems have no links.
            Err(_) => self.replace(KEY_FILE, &[key]).map(|()| true),
            Ok(()) => Ok(true),
        }
    }
}

fn make_private(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let metadata = fs::symlink_metadata(dir)?;
    if !metadata.is_dir() {
        return Err(io::Error::new(io::ErrorKind::NotADirectory, "it is not a directory"));
    }
    if metadata.uid() != rustix::process::geteuid().as_raw() {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, "it belongs to another user"));
    }
    if metadata.mode() & 0o777 != 0o700 {
        fs::set_permissions(dir, Permissions::from_mode(0o700))?;
    }
    Ok(())
}

/// Opens a regular file. Follows no link, and does not block on a named pipe.
fn open_no_follow(path: &Path) -> io::Result<File> {
    let file = OpenOptions::new()
        .read(true)
        .custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK)
        .open(path)?;
    if !file.metadata()?.is_file() {
        return Err(invalid_data("it is not a regular file"));
    }
    Ok(file)
}

fn invalid_data(reason: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;
    use crate::fixtures::{Guest, load};
    use crate::{Engine, EngineConfig};

    fn engine(dir: &Path) -> Engine {
        let config = EngineConfig { cache_dir: Some(dir.to_owned()), ..EngineConfig::default() };
        Engine::new(config).expect("an engine")
    }

    fn cache(dir: &Path) -> Cache {
        let configuration = crate::compile::configuration(crate::variant::CodeVariant::PLAIN);
        Cache::open(dir, &wasmtime::Engine::new(&configuration).expect("an engine")).expect("opens")
    }

    fn mode(path: &Path) -> u32 {
        fs::symlink_metadata(path).expect("metadata").mode() & 0o777
    }

    #[test]
    fn gives_back_what_it_was_given() {
        let dir = tempfile::tempdir().expect("a directory");
        let digest = Digest::of(b"module");
        assert_eq!(cache(dir.path()).read(&digest), None);
        cache(dir.path()).write(&digest, b"compiled");
        assert_eq!(cache(dir.path()).read(&digest).as_deref(), Some(&b"compiled"[..]));
        assert_eq!(cache(dir.path()).read(&Digest::of(b"other")), None);
    }

    #[test]
    fn is_private() {
        let dir = tempfile::tempdir().expect("a directory");
        let dir = dir.path().join("a/b");
        fs::create_dir_all(&dir).expect("creates");
        let cache = cache(&dir);
        cache.write(&Digest::of(b"module"), b"compiled");
        assert_eq!(mode(&dir), 0o700);
        for entry in fs::read_dir(&dir).expect("lists") {
            assert_eq!(mode(&entry.expect("an entry").path()), 0o600);
        }
    }

    /// Changes the file of a cached module, and reads the module.
    fn after(change: impl Fn(&Path)) -> Option<Vec<u8>> {
        let dir = tempfile::tempdir().expect("a directory");
        let digest = Digest::of(b"module");
        let cache = cache(dir.path());
        cache.write(&digest, b"compiled");
        change(&dir.path().join(cache.name(&digest)));
        let found = cache.read(&digest);
        cache.write(&digest, b"again");
        assert_eq!(cache.read(&digest).as_deref(), Some(&b"again"[..]), "it is overwritten");
        found
    }

    #[test]
    fn takes_no_file_that_was_tampered_with() {
        let bytes = TAG_BYTES + b"compiled".len();
        for at in 0..bytes {
            let found = after(|file| {
                let mut content = fs::read(file).expect("reads");
                content[at] ^= 1;
                fs::write(file, content).expect("writes");
            });
            assert_eq!(found, None, "byte {at}");
        }
        for length in 0..bytes {
            let found = after(|file| {
                let content = fs::read(file).expect("reads");
                fs::write(file, &content[..length]).expect("writes");
            });
            assert_eq!(found, None, "cut to {length}");
        }
    }

    #[test]
    fn takes_no_file_of_another_module() {
        let dir = tempfile::tempdir().expect("a directory");
        let cache = cache(dir.path());
        let (one, other) = (Digest::of(b"one"), Digest::of(b"other"));
        cache.write(&one, b"compiled");
        fs::copy(dir.path().join(cache.name(&one)), dir.path().join(cache.name(&other)))
            .expect("copies");
        assert_eq!(cache.read(&other), None);
    }

    #[test]
    fn follows_no_link() {
        let found = after(|file| {
            let elsewhere = file.with_extension("elsewhere");
            fs::rename(file, &elsewhere).expect("moves");
            symlink(&elsewhere, file).expect("links");
        });
        assert_eq!(found, None);
    }

    #[test]
    fn takes_no_file_under_another_key() {
        let found = after(|file| {
            let dir = file.parent().expect("a directory");
            let other = tempfile::tempdir().expect("a directory");
            let cache = cache(other.path());
            cache.write(&Digest::of(b"module"), b"compiled");
            let name = file.file_name().expect("a name");
            fs::copy(other.path().join(name), dir.join(name)).expect("copies");
        });
        assert_eq!(found, None);
    }

    #[test]
    fn removes_what_was_written_first_when_it_is_full() {
        let dir = tempfile::tempdir().expect("a directory");
        let cache = cache(dir.path());
        let modules: Vec<_> = (0..4u8).map(|number| Digest::of(&[number])).collect();
        for (module, age) in modules.iter().zip([40, 30, 20, 10]) {
            cache.write(module, b"compiled");
            let file = File::open(dir.path().join(cache.name(module))).expect("opens");
            let written = file.metadata().and_then(|metadata| metadata.modified()).expect("a time");
            file.set_modified(written - std::time::Duration::from_secs(age)).expect("sets");
        }
        let size = (TAG_BYTES + b"compiled".len()) as u64;
        cache.evict(2 * size).expect("evicts");
        let kept: Vec<_> = modules.iter().map(|module| cache.read(module).is_some()).collect();
        assert_eq!(kept, [false, false, true, true]);
    }

    #[test]
    fn an_engine_compiles_again_what_it_cannot_use() {
        let dir = tempfile::tempdir().expect("a directory");
        let module = Guest::new().component();
        load(&engine(dir.path()), module.clone()).expect("loads");
        let cache = cache(dir.path());
        let file = dir.path().join(cache.name(&Digest::of(&module)));
        let compiled = fs::read(&file).expect("it was kept");
        // Authentic, but not what the compiler made.
        cache.write(&Digest::of(&module), b"not compiled code");
        load(&engine(dir.path()), module.clone()).expect("loads");
        assert!(fs::read(&file).expect("it is kept").len() > compiled.len() / 2);
        load(&engine(dir.path()), module).expect("loads from the cache").describe().expect("runs");
    }
}
