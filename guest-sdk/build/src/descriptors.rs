//! Compiles .proto files to descriptors.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use protox::file::{ChainFileResolver, GoogleFileResolver};

use crate::Error;
use crate::bundled::Bundled;
use crate::includes::IncludeFolder;

/// Compiles every .proto file in `folder` and the folders below it. Returns an encoded `FileDescriptorSet` with
/// their imports, options and comments.
///
/// # Errors
///
/// A sentence that names file and line, or says that there is no .proto file.
pub fn describe(folder: &Path) -> Result<Vec<u8>, Error> {
    let cannot = |error: io::Error| Error(format!("{} cannot be read: {error}", folder.display()));
    let files = proto_files(folder).map_err(cannot)?;
    if files.is_empty() {
        return Err(Error(format!("there is no .proto file in {}", folder.display())));
    }
    let mut compiler = compiler(&[folder.to_owned()]);
    compiler.open_files(&files).map_err(|error| Error::of_proto(&error))?;
    for warning in warnings(&compiler) {
        let _ = writeln!(io::stderr(), "warning: {warning}");
    }
    Ok(compiler.encode_file_descriptor_set())
}

/// Names the options that are accepted and have no effect.
pub(crate) fn warnings(compiler: &protox::Compiler) -> Vec<String> {
    let (pool, mut found) = (compiler.descriptor_pool(), Vec::new());
    let Some(eventing) = pool.get_extension_by_name("cloudstate.eventing") else { return found };
    for service in pool.services() {
        for method in service.methods() {
            let option = method.options().get_extension(&eventing).into_owned();
            if option.as_message().is_some_and(|option| option.has_field_by_name("out")) {
                found.push(format!(
                    "{}: (cloudstate.eventing).out publishes nothing, because Stead has no topics; send the \
                     response with an effect, and remove the option",
                    method.full_name()
                ));
            }
        }
    }
    found
}

/// Its descriptors have all imports, options and comments.
pub(crate) fn compiler(includes: &[PathBuf]) -> protox::Compiler {
    let mut resolver = ChainFileResolver::new();
    for include in includes {
        resolver.add(IncludeFolder::new(include));
    }
    resolver.add(Bundled);
    resolver.add(GoogleFileResolver::new());
    let mut compiler = protox::Compiler::with_file_resolver(resolver);
    compiler.include_imports(true).include_source_info(true);
    compiler
}

/// Relative to `folder`, in the order of their names.
fn proto_files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(next) = folders.pop() {
        for entry in fs::read_dir(next)? {
            let path = entry?.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "proto") {
                files.extend(path.strip_prefix(folder).map(Path::to_owned));
            }
        }
    }
    files.sort();
    Ok(files)
}
