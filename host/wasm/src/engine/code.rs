//! The part of a module that is compiled.
//!
//! A program in TypeScript or Python is data in the memory of an interpreter. So that data, the size of the memory and
//! the SDK's notes about the program are taken out of such a module. The rest is the same for all programs with the
//! same SDK and the same compiled libraries, and the host compiles it once. Other modules lose their data only if it is
//! an image, or has many segments.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use crate::compile::unable;
use crate::failure::ModuleError;
use crate::image::Image;
use crate::image::initial::{InitialContent, InitialMemory};
use crate::image::split::{self, InitialData};
use crate::properties::ModuleProperties;
use crate::validate::{self, ModuleInfo};
use crate::{comments, sdk};
use stead_common::Digest;

/// The custom sections that differ from program to program.
const NOTES: [&str; 3] = [comments::SECTION, validate::OPTIONAL, validate::UNUSED];

/// Cheap to clone.
#[derive(Clone)]
pub struct ModuleCode {
    pub bytes: Bytes,
    /// Of exactly these bytes, so a cache cannot give the code of other ones.
    pub digest: Digest,
    pub memory: Option<Arc<InitialMemory>>,
    /// Empty if the module does not name it.
    pub sdk: Arc<str>,
    pub declared: Option<ModuleProperties>,
    /// The declared ones, or else those of its SDK.
    pub properties: ModuleProperties,
    /// The note with the imports that the program never calls, if it was taken out.
    unused: Option<Arc<str>>,
}

impl ModuleCode {
    /// An image becomes a file in `dir`. Blocks.
    pub fn of(digest: Digest, module: Bytes, dir: &Path) -> Result<Self, ModuleError> {
        let sdk: Arc<str> = sdk::sdk(&module).into();
        let declared = ModuleProperties::declared(&module)?;
        let properties = declared.unwrap_or_else(|| ModuleProperties::of_sdk(&sdk));
        let is_interpreter = split::note(&module, sdk::SECTION).is_some_and(sdk::is_interpreted);
        let mut unused = None;
        let parts = if is_interpreter {
            unused = split::note(&module, validate::UNUSED).map(Arc::<str>::from);
            split::split_interpreter(&module, &NOTES)
        } else {
            split::split(&module)
        };
        let Some((code, data)) = parts else {
            return Ok(Self {
                bytes: module.clone(),
                digest,
                memory: None,
                sdk,
                declared,
                properties,
                unused: None,
            });
        };
        let memory = Some(Arc::new(InitialMemory {
            declared_bytes: data.declared_bytes,
            bytes: data.memory_bytes,
            content: content_of(&data, dir)?,
        }));
        Ok(Self {
            digest: Digest::of(&code),
            bytes: code.into(),
            memory,
            sdk,
            declared,
            properties,
            unused,
        })
    }

    /// The facts about the whole module, given those that the validator has found for the code. Blocks.
    pub fn info(&self, validated: ModuleInfo) -> Result<ModuleInfo, ModuleError> {
        match &self.unused {
            Some(unused) => validate::without_unused(validated, &self.bytes, unused),
            None => Ok(validated),
        }
    }
}

fn content_of(data: &InitialData<'_>, dir: &Path) -> Result<InitialContent, ModuleError> {
    if data.is_worth_sharing() {
        match Image::write(data, dir) {
            Ok(image) => return Ok(InitialContent::Shared(Arc::new(image))),
            Err(error) if data.may_be_copied() => {
                tracing::warn!(%error, "cannot write the data of a module to a file: each instance has a copy");
            }
            Err(error) => {
                let dir = dir.display();
                return Err(unable(format!(
                    "the module's data cannot be written to {dir}: {error}"
                )));
            }
        }
    }
    Ok(InitialContent::Copied(data.joined_segments()))
}
