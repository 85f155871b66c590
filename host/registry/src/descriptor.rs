//! Reads the descriptors of a module's services, and their options.

mod sound;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::LazyLock;

use prost::{DecodeError, Message};
use prost_reflect::{
    DescriptorPool, FieldDescriptor, FileDescriptor, MethodDescriptor, ServiceDescriptor,
};
use stead_proto::google::api::HttpRule;
use stead_proto::google::api::http_rule::Pattern;

use crate::limits::{DESCRIPTOR_SET_BYTES_MAX, FAULT_BYTES_MAX};
use crate::wire::{self, WireValue};

/// The types and services of the host itself.
pub static HOST_POOL: LazyLock<Option<DescriptorPool>> =
    LazyLock::new(|| DescriptorPool::decode(stead_proto::DESCRIPTORS).ok());

/// `(stead.entity_key)`, `(cloudstate.entity_key)` and `(cloudstate.legacy_entity_key)`.
const ENTITY_KEY_OPTIONS: [u32; 3] = [50800, 1080, 50002];
/// `(stead.workflow_role)`, and its value for the method that starts the workflow.
const WORKFLOW_ROLE_OPTION: u32 = 50804;
const START: u64 = 1;
/// `(stead.until_ended)`
const UNTIL_ENDED_OPTION: u32 = 50803;
/// `(stead.cacheable)`
const CACHEABLE_OPTION: u32 = 50807;
/// `(stead.streamed_command)`
const STREAMED_COMMAND_OPTION: u32 = 50810;
/// `idempotency_level`, and one of its values.
const IDEMPOTENCY_LEVEL: u32 = 34;
const NO_SIDE_EFFECTS: u64 = 1;
/// `(google.api.http)`
const HTTP_OPTION: u32 = 72_295_728;

/// Reads a serialized `FileDescriptorSet`, without its comments. Afterwards it is safe to decode
/// messages with the descriptors, and to read their options.
pub fn read(file_descriptor_set: &[u8]) -> Result<DescriptorPool, String> {
    let bytes = file_descriptor_set.len();
    if bytes > DESCRIPTOR_SET_BYTES_MAX {
        return Err(format!(
            "the file descriptor set has {bytes} bytes; the limit is {DESCRIPTOR_SET_BYTES_MAX}"
        ));
    }
    let files = sound::check_files(file_descriptor_set)
        .map_err(|reason| format!("the file descriptor set is invalid: {}", shorten(reason)))?;
    // The library expects the output of compilers, and panics on some other input.
    let pool = catch_unwind(AssertUnwindSafe(|| {
        let pool = DescriptorPool::decode(files.as_slice()).map_err(|error| error.to_string())?;
        sound::check_pool(&pool)?;
        Ok(pool)
    }))
    .unwrap_or_else(|_| Err("no protobuf compiler writes this".to_owned()));
    pool.map_err(|reason| format!("the file descriptor set is invalid: {}", shorten(reason)))
}

/// Names in a module may have any length.
pub(super) fn shorten(mut sentence: String) -> String {
    if sentence.len() > FAULT_BYTES_MAX {
        sentence.truncate(sentence.floor_char_boundary(FAULT_BYTES_MAX));
        sentence.push_str("..");
    }
    sentence
}

/// Whether the field is (part of) the entity's key. The descriptor set need not contain the option.
pub fn is_entity_key(field: &FieldDescriptor) -> bool {
    is_marked(field, &ENTITY_KEY_OPTIONS)
}

/// Whether one of the options with these numbers is true for the field.
pub(super) fn is_marked(field: &FieldDescriptor, numbers: &[u32]) -> bool {
    let options = field.options().encode_to_vec();
    wire::fields(&options).flatten().any(|option| {
        numbers.contains(&option.number)
            && matches!(option.value, WireValue::Varint(value) if value != 0)
    })
}

/// The method that starts the workflow of a service: the one with this `(stead.workflow_role)`, or
/// else the first.
pub fn start_of_workflow(service: &ServiceDescriptor) -> Option<MethodDescriptor> {
    let starts = |method: &MethodDescriptor| has_option(method, WORKFLOW_ROLE_OPTION, START);
    let mut unary = service.methods().filter(|method| !method.is_server_streaming());
    service.methods().find(starts).or_else(|| unary.next())
}

/// The role of a method in a workflow's service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkflowRole {
    Start,
    Signal,
    Query,
    Cancel,
}

pub fn workflow_role(method: &MethodDescriptor) -> WorkflowRole {
    const SIGNAL: u64 = 2;
    if has_option(method, WORKFLOW_ROLE_OPTION, SIGNAL) {
        WorkflowRole::Signal
    } else if is_workflow_cancel(method) {
        WorkflowRole::Cancel
    } else if start_of_workflow(method.parent_service()).as_ref() == Some(method) {
        WorkflowRole::Start
    } else {
        WorkflowRole::Query
    }
}

/// Whether the method has the `(stead.workflow_role)` QUERY.
pub fn is_workflow_query(method: &MethodDescriptor) -> bool {
    const QUERY: u64 = 3;
    has_option(method, WORKFLOW_ROLE_OPTION, QUERY)
}

/// Whether the method has the `(stead.workflow_role)` CANCEL.
pub fn is_workflow_cancel(method: &MethodDescriptor) -> bool {
    const CANCEL: u64 = 4;
    has_option(method, WORKFLOW_ROLE_OPTION, CANCEL)
}

/// Whether the method is declared `NO_SIDE_EFFECTS`.
pub fn has_no_side_effects(method: &MethodDescriptor) -> bool {
    has_option(method, IDEMPOTENCY_LEVEL, NO_SIDE_EFFECTS)
}

/// Whether the method has the option `(stead.cacheable)`.
pub fn is_cacheable(method: &MethodDescriptor) -> bool {
    has_option(method, CACHEABLE_OPTION, 1)
}

pub fn is_until_ended(method: &MethodDescriptor) -> bool {
    has_option(method, UNTIL_ENDED_OPTION, 1)
}

pub fn is_streamed_command(method: &MethodDescriptor) -> bool {
    has_option(method, STREAMED_COMMAND_OPTION, 1)
}

fn has_option(method: &MethodDescriptor, number: u32, wanted: u64) -> bool {
    let options = method.options().encode_to_vec();
    wire::fields(&options).flatten().any(|option| {
        option.number == number
            && matches!(option.value, WireValue::Varint(value) if value == wanted)
    })
}

/// The method's `google.api.http`; none if it cannot be read.
pub fn http_rule(method: &MethodDescriptor) -> Option<HttpRule> {
    try_http_rule(method).ok().flatten()
}

/// The rule itself, and its additional bindings.
pub(super) fn http_bindings(rule: &HttpRule) -> impl Iterator<Item = &HttpRule> {
    std::iter::once(rule).chain(&rule.additional_bindings)
}

/// The HTTP method and the path template of a binding.
pub fn http_pattern(binding: &HttpRule) -> Option<(&str, &str)> {
    Some(match binding.pattern.as_ref()? {
        Pattern::Get(path) => ("GET", path),
        Pattern::Put(path) => ("PUT", path),
        Pattern::Post(path) => ("POST", path),
        Pattern::Delete(path) => ("DELETE", path),
        Pattern::Patch(path) => ("PATCH", path),
        Pattern::Custom(custom) => (&custom.kind, &custom.path),
    })
}

/// Whether the method has a route for GET, or a custom one, which may be for any HTTP method.
pub(super) fn may_serve_get(method: &MethodDescriptor) -> bool {
    let Some(rule) = http_rule(method) else { return false };
    http_bindings(&rule).any(|it| matches!(it.pattern, Some(Pattern::Get(_) | Pattern::Custom(_))))
}

pub(super) fn try_http_rule(method: &MethodDescriptor) -> Result<Option<HttpRule>, DecodeError> {
    let options = method.options().encode_to_vec();
    let mut rule = None;
    for bytes in wire::parts(&options, HTTP_OPTION) {
        rule.get_or_insert_with(HttpRule::default).merge(bytes)?;
    }
    Ok(rule)
}

/// A file and all files that it imports, directly or indirectly.
pub fn closure(file: &FileDescriptor) -> Vec<FileDescriptor> {
    let mut seen = vec![false; file.parent_pool().files().len()];
    let mut files = Vec::new();
    let mut waiting = vec![file.clone()];
    while let Some(file) = waiting.pop() {
        if !std::mem::replace(&mut seen[file.index()], true) {
            waiting.extend(file.dependencies());
            files.push(file);
        }
    }
    files
}

#[cfg(test)]
mod tests;
