//! Generates the Rust code for a guest from its .proto files, without protoc.
//!
//! Call it from the guest's `build.rs`:
//!
//! ```no_run
//! fn main() -> Result<(), stead_build::Error> {
//!     stead_build::compile(&["shop/cart.proto"], &["proto"])
//! }
//! ```
//!
//! `stead_sdk::include_proto!("the.package")` includes the code for a package:
//!
//! - its messages, as `prost` generates them;
//! - for every service `Name`, a trait `Name` for the entity or action that implements it, or for a
//!   workflow if one of the methods has the option `stead.workflow_role`;
//! - `NameClient`, which creates calls;
//! - for a view, `NameRows`.
//!
//! If something in the .proto has one of the last two names already, the generated one ends in `_`.
//!
//! The file descriptor set, with all imports and all options, is embedded beside the services.
//!
//! A .proto can import `stead/options.proto`, `stead/deleted.proto`, `stead/workflow/v1/workflow.proto`,
//! `stead/stream/v1/stream.proto`, `cloudstate/*.proto` and Google's common files without a copy.

mod bundled;
mod comments;
mod descriptors;
mod editions;
mod exports;
mod includes;
mod lasting_fields;
mod maps;
mod names;
mod service;
#[allow(dead_code, reason = "the file is shared")]
mod text_file;
mod tokens;
mod undefined;
mod warnings;
mod workflow;

use std::path::{Path, PathBuf};
use std::{env, fmt, fs};

pub use comments::comment_section;
pub use descriptors::describe;

/// Compiles `files`, whose paths are relative to one of the folders `includes`.
///
/// # Errors
///
/// A sentence that names file and line.
pub fn compile(files: &[impl AsRef<Path>], includes: &[impl AsRef<Path>]) -> Result<(), Error> {
    let mut config = Config::new();
    for file in files {
        config.file(file);
    }
    for include in includes {
        config.include(include);
    }
    config.compile()
}

/// Compiles .proto files with further options.
pub struct Config {
    files: Vec<PathBuf>,
    includes: Vec<PathBuf>,
    out_dir: Option<PathBuf>,
    messages_only: bool,
    prost: prost_build::Config,
}

impl Config {
    pub fn new() -> Self {
        let mut prost = prost_build::Config::new();
        prost.enable_type_names();
        // A HashMap would encode the same state to different bytes each time.
        prost.btree_map(["."]);
        Self { files: Vec::new(), includes: Vec::new(), out_dir: None, messages_only: false, prost }
    }

    /// A file to compile, relative to one of the include folders.
    pub fn file(&mut self, file: impl AsRef<Path>) -> &mut Self {
        self.files.push(file.as_ref().to_owned());
        self
    }

    /// A folder to search for files and imports.
    pub fn include(&mut self, folder: impl AsRef<Path>) -> &mut Self {
        self.includes.push(folder.as_ref().to_owned());
        self
    }

    /// The folder to write to; the default is `OUT_DIR`.
    pub fn out_dir(&mut self, folder: impl AsRef<Path>) -> &mut Self {
        self.out_dir = Some(folder.as_ref().to_owned());
        self
    }

    /// Generates only messages, which need the crate `prost` but not `stead-sdk`: for clients, and
    /// for guests without the SDK.
    pub fn messages_only(&mut self) -> &mut Self {
        self.messages_only = true;
        self
    }

    /// The configuration of `prost`, which generates the messages.
    pub fn prost(&mut self) -> &mut prost_build::Config {
        &mut self.prost
    }

    /// Writes the code, and the file descriptor set as `<stem of the first file>.bin`.
    ///
    /// # Errors
    ///
    /// A sentence that names file and line.
    pub fn compile(&mut self) -> Result<(), Error> {
        let out_dir = match &self.out_dir {
            Some(folder) => folder.clone(),
            None => env::var_os("OUT_DIR")
                .map(PathBuf::from)
                .ok_or_else(|| Error("OUT_DIR is not set; call this from a build.rs".into()))?,
        };
        let Some(stem) = self.files.first().and_then(|file| file.file_stem()) else {
            return Err(Error("no .proto file was named".into()));
        };
        let descriptor_file = format!("{}.bin", stem.to_string_lossy());

        let mut compiler = descriptors::compiled(&self.files, &self.includes)?;
        for warning in warnings::warnings(&compiler.descriptor_pool()) {
            println!("cargo::warning={warning}");
        }
        let path_of = |name: &str| {
            self.includes.iter().map(|folder| folder.join(name)).find(|path| path.is_file())
        };
        for path in compiler.files().filter_map(|file| path_of(file.name())) {
            println!("cargo::rerun-if-changed={}", path.display());
        }

        // The comments are kept apart, because every instance has the descriptors in its memory.
        let descriptors = compiler.file_descriptor_set();
        let comments = comments::only(&descriptors);
        let encoded = compiler.include_source_info(false).encode_file_descriptor_set();
        write(&out_dir.join(&descriptor_file), &encoded)?;

        let pool = compiler.descriptor_pool();
        let named = compiler.files().filter(|file| !file.is_import());
        let named = named.filter_map(|file| pool.get_file_by_name(file.name()));
        names::check(&pool, named.map(|file| file.package_name().to_owned()).collect())?;
        if !self.messages_only {
            let workflows = workflow::read(&pool)?;
            let exports = read_exports(&pool);
            for warning in warnings::uncalled_handlers(&pool, &exports) {
                println!("cargo::warning={warning}");
            }
            // Every instance has a copy in its memory, but only the host reads it, once: so it is
            // deflated.
            let descriptor_file = format!("{descriptor_file}.deflate");
            let deflated = miniz_oxide::deflate::compress_to_vec(&encoded, 9);
            write(&out_dir.join(&descriptor_file), &deflated)?;
            let comment_file = format!("{}.comments", stem.to_string_lossy());
            write(&out_dir.join(&comment_file), &comments)?;
            maps::derive_debug(&mut self.prost, &descriptors);
            self.prost
                .prost_path("::stead_sdk::prost")
                .prost_types_path("::stead_sdk::prost_types")
                .extern_path(".stead.Deleted", "::stead_sdk::Deletion")
                .extern_path(".stead.Deleted.Reason", "::stead_sdk::DeletionReason")
                .extern_path(".stead.stream.v1", "::stead_sdk::durable_stream")
                .extern_path(".stead.workflow.v1", "::stead_sdk::workflow::v1")
                .service_generator(Box::new(service::Generator {
                    descriptor_file,
                    comment_file: Some(comment_file).filter(|_| !comments.is_empty()),
                    workflows,
                    names: names::types(&pool),
                    streamed_commands: service::streamed_commands(&pool, &exports),
                    connections: service::connections(&pool, &exports),
                    lasting_fields: lasting_fields::LastingFields::of_all(&pool),
                }));
        }
        let packages: Vec<_> =
            descriptors.file.iter().map(|file| file.package().to_owned()).collect();
        self.prost
            .out_dir(&out_dir)
            .compile_fds(descriptors)
            .map_err(|error| Error(format!("no code could be generated: {error}")))?;
        // prost calls the file of `google.type` google.r#type.rs, and `include_proto!` takes the package's name.
        for package in packages {
            let module = prost_build::Module::from_protobuf_package_name(&package);
            let name = module.to_file_name_or("_");
            if name.contains("r#")
                && let Ok(code) = fs::read(out_dir.join(&name))
            {
                write(&out_dir.join(name.replace("r#", "")), &code)?;
            }
        }
        Ok(())
    }
}

impl Default for Config {
    fn default() -> Self {
        Self::new()
    }
}

/// Reads the source only if a method depends on it, because the build script then runs after every edit.
fn read_exports(pool: &protox::prost_reflect::DescriptorPool) -> exports::Exports {
    let mut exports = exports::Exports::default();
    let Some(package) = env::var_os("CARGO_MANIFEST_DIR") else { return exports };
    let folder = Path::new(&package).join("src");
    if folder.is_dir() && !service::streamed_responses(pool).is_empty() {
        println!("cargo::rerun-if-changed={}", folder.display());
        exports.read_folder(&folder);
    }
    exports
}

fn write(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    fs::write(path, bytes)
        .map_err(|error| Error(format!("{} could not be written: {error}", path.display())))
}

/// Why the .proto files cannot be compiled.
///
/// `Debug` gives the same sentence as `Display`, because a `build.rs` whose `main` returns it
/// prints that.
pub struct Error(String);

impl Error {
    fn of_proto(error: &protox::Error) -> Self {
        // protox puts file, line and column into the debug form, as protoc prints them.
        let with_place = format!("{error:?}");
        match syntax_cure(&error.to_string()) {
            Some(cure) => Self(format!("{with_place}; {cure}")),
            None => Self(with_place),
        }
    }
}

/// Returns the cure for a newcomer's most likely mistake, for errors of the parser that name none.
fn syntax_cure(sentence: &str) -> Option<&'static str> {
    const CURES: [(&str, &str); 4] = [
        ("fields must have a label with proto2", "or begin the file with: syntax = \"proto3\";"),
        ("an identifier, but found '['", "a list is written: repeated TYPE name = 1;"),
        (
            "a type name, but found ')'",
            "a method needs a request and a response, which may be empty messages",
        ),
        (
            "expected ';'",
            "a semicolon may be missing just before this place, on this line or the line before",
        ),
    ];
    CURES.iter().find(|(words, _)| sentence.contains(words)).map(|(_, cure)| *cure)
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Error {}

#[cfg(test)]
mod tests;
