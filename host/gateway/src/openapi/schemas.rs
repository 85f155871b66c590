//! JSON Schemas of messages, as `json_read.rs` takes them and `json_write.rs` writes them.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use prost_reflect::{
    DescriptorPool, EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor, OneofDescriptor,
};
use serde_json::{Value, json};

use crate::limits::{OPENAPI_BYTES_MAX, OPENAPI_ONEOF_MAX};
use crate::openapi::object::{ObjectText, list};
use stead_codec::json_write::SpecialForm;
use stead_registry::Module;
use stead_registry::comments::Comments;

const NULL_VALUE: &str = "google.protobuf.NullValue";

/// The comments and the files of a module, from which its schemas are made.
pub struct DescribedModule {
    pub comments: Comments,
    /// A hash of each file with all that it imports: the same message of two modules is described once.
    files: Vec<u64>,
}

impl DescribedModule {
    pub fn of(module: &Module) -> Self {
        Self { comments: Comments::of(module), files: hashes(&module.pool) }
    }

    #[cfg(test)]
    pub fn without_comments(pool: &DescriptorPool) -> Self {
        Self { comments: Comments::default(), files: hashes(pool) }
    }

    pub fn comment(&self, file: &prost_reflect::FileDescriptor, path: &[i32]) -> String {
        self.comments.text(file.name(), path)
    }
}

/// Imports are no circle: the registry has checked that.
fn hashes(pool: &DescriptorPool) -> Vec<u64> {
    let files: Vec<_> = pool.files().collect();
    let mut hashes = vec![None; files.len()];
    let mut open: Vec<usize> = (0..files.len()).collect();
    while let Some(&at) = open.last() {
        if hashes[at].is_some() {
            open.pop();
            continue;
        }
        let imports: Vec<_> = files[at].dependencies().map(|file| file.index()).collect();
        let waiting = open.len();
        open.extend(imports.iter().copied().filter(|&import| hashes[import].is_none()));
        if open.len() > waiting {
            continue;
        }
        open.pop();
        let mut hasher = DefaultHasher::new();
        files[at].encode_to_vec().hash(&mut hasher);
        imports.iter().for_each(|&import| hashes[import].hash(&mut hasher));
        hashes[at] = Some(hasher.finish());
    }
    hashes.into_iter().flatten().collect()
}

/// A message or an enum.
#[derive(Clone)]
enum SchemaType {
    Message(MessageDescriptor),
    Enum(EnumDescriptor),
}

struct NamedSchema {
    name: String,
    key: (u64, String),
    text: ObjectText,
}

/// The schemas of a document, each with a name.
#[derive(Default)]
pub struct Schemas {
    named: Vec<NamedSchema>,
    by_key: HashMap<(u64, String), usize>,
    taken: HashSet<String>,
    /// Names without package that several types have.
    ambiguous: HashSet<String>,
    open: Vec<(usize, SchemaType)>,
    bytes: usize,
}

impl Schemas {
    pub fn new(ambiguous: HashSet<String>) -> Self {
        // The document has a schema of its own with this name.
        let taken = [String::from("Error")].into();
        Self { ambiguous, taken, ..Self::default() }
    }

    pub fn count(&self) -> usize {
        self.named.len()
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Forgets the newest schemas.
    pub fn truncate(&mut self, count: usize) {
        for NamedSchema { name, key, text } in self.named.drain(count..) {
            self.taken.remove(&name);
            self.by_key.remove(&key);
            self.bytes -= text.bytes();
        }
        self.open.clear();
    }

    pub fn into_object(mut self) -> ObjectText {
        self.named.sort_by(|a, b| a.name.cmp(&b.name));
        self.named.iter().map(|one| (&one.name, &one.text)).collect()
    }

    /// Describes the types that other schemas name, and those that these name in turn.
    pub fn complete(&mut self, module: &DescribedModule) {
        while let Some((at, of)) = self.open.pop() {
            if self.bytes > OPENAPI_BYTES_MAX {
                return;
            }
            let text = match &of {
                SchemaType::Message(message) => self.message(message, module),
                SchemaType::Enum(kind) => enumeration(kind, module),
            };
            self.bytes += text.bytes();
            self.named[at].text = text;
        }
    }

    fn reference(&mut self, of: SchemaType, module: &DescribedModule) -> ObjectText {
        let (full_name, package, file) = match &of {
            SchemaType::Message(it) => (it.full_name(), it.package_name(), it.parent_file()),
            SchemaType::Enum(it) => (it.full_name(), it.package_name(), it.parent_file()),
        };
        let key =
            (module.files.get(file.index()).copied().unwrap_or_default(), full_name.to_owned());
        let at = match self.by_key.get(&key) {
            Some(&at) => at,
            None => {
                let name = self.free_name(without_package(full_name, package), full_name);
                let at = self.named.len();
                self.by_key.insert(key.clone(), at);
                self.named.push(NamedSchema { name, key, text: ObjectText::new() });
                self.open.push((at, of));
                at
            }
        };
        let path = format!("#/components/schemas/{}", self.named[at].name);
        ObjectText::new().with_text("$ref", &path)
    }

    /// Two modules may have different messages of the same name.
    fn free_name(&mut self, short: &str, full_name: &str) -> String {
        let first = if self.ambiguous.contains(short) { full_name } else { short };
        let others = (2..).map(|number| format!("{full_name}_{number}"));
        let mut names = [first, full_name].map(str::to_owned).into_iter().chain(others);
        let name = names.find(|name| !self.taken.contains(name)).unwrap_or_default();
        self.taken.insert(name.clone());
        name
    }

    fn message(&mut self, message: &MessageDescriptor, module: &DescribedModule) -> ObjectText {
        let comment = module.comment(&message.parent_file(), message.path());
        let mut properties = ObjectText::new();
        for declared in &message.descriptor_proto().field {
            let number = u32::try_from(declared.number()).unwrap_or_default();
            let Some(field) = message.get_field(number) else { continue };
            let comment = module.comment(&field.parent_file(), field.path());
            let mut schema = self.field(&field, module).with_text("description", &comment);
            if declared.options.as_ref().is_some_and(|options| options.deprecated()) {
                schema.set("deprecated", true);
            }
            properties.set(field.json_name(), schema);
        }
        let oneofs: Vec<_> = message.oneofs().filter(|oneof| !oneof.is_synthetic()).collect();
        let described = std::iter::once(comment).chain(oneofs.iter().map(in_words));
        let described: Vec<_> = described.filter(|text| !text.is_empty()).collect();
        let mut schema = ObjectText::new()
            .with_text("type", "object")
            .with_text("description", &described.join("\n\n"));
        if !properties.is_empty() {
            schema.set("properties", properties);
        }
        let pairs: Vec<_> = oneofs.iter().flat_map(exclusive_pairs).collect();
        if !pairs.is_empty() {
            schema.set("not", json!({ "anyOf": pairs }));
        }
        // Extensions are fields that the message itself does not have.
        if message.extensions().next().is_none() {
            schema.set("additionalProperties", false);
        }
        schema
    }

    /// A list, a map or a single value.
    pub fn field(&mut self, field: &FieldDescriptor, module: &DescribedModule) -> ObjectText {
        if field.is_list() {
            let items = self.value(&field.kind(), module);
            return ObjectText::new().with_text("type", "array").with("items", items);
        }
        if let Kind::Message(entry) = field.kind()
            && field.is_map()
        {
            let values = self.value(&entry.map_entry_value_field().kind(), module);
            let mut map = ObjectText::new().with_text("type", "object");
            map.set("additionalProperties", values);
            match entry.map_entry_key_field().kind() {
                Kind::String => {}
                Kind::Bool => map.set("propertyNames", json!({ "enum": ["true", "false"] })),
                _ => map.set("propertyNames", json!({ "pattern": "^-?[0-9]+$" })),
            }
            return map;
        }
        self.value(&field.kind(), module)
    }

    /// A field that is a whole reply, which is `null` if the field is not set.
    pub fn reply_field(&mut self, field: &FieldDescriptor, module: &DescribedModule) -> ObjectText {
        let schema = self.field(field, module);
        match field.supports_presence() && field.kind().as_message().is_none() {
            true => any_of(&schema, json!({ "type": "null" })),
            false => schema,
        }
    }

    /// A field in a URL. No reply has this schema, so it offers only the usual values.
    pub fn parameter(&mut self, field: &FieldDescriptor, module: &DescribedModule) -> ObjectText {
        let value = self.usual_value(&unwrapped(&field.kind()), module);
        match field.is_list() {
            true => ObjectText::new().with_text("type", "array").with("items", value),
            false => value,
        }
    }

    /// A value in a body. It may be a number that JSON does not have, or one that the enum has no name for.
    pub fn value(&mut self, kind: &Kind, module: &DescribedModule) -> ObjectText {
        let kind = unwrapped(kind);
        let usual = self.usual_value(&kind, module);
        match kind {
            Kind::Float | Kind::Double => {
                any_of(&usual, json!({ "type": "string", "pattern": "^(NaN|-?Infinity)$" }))
            }
            Kind::Enum(kind) if kind.full_name() != NULL_VALUE => {
                any_of(&usual, scalar(&Kind::Int32))
            }
            _ => usual,
        }
    }

    fn usual_value(&mut self, kind: &Kind, module: &DescribedModule) -> ObjectText {
        let plain = |value: Value| ObjectText::from_iter(value.as_object().into_iter().flatten());
        match kind {
            Kind::Message(message) => match SpecialForm::of(message) {
                Some(form) => plain(special(form)),
                None if message.full_name() == "google.protobuf.Empty" => {
                    plain(json!({ "type": "object", "additionalProperties": false }))
                }
                None => self.reference(SchemaType::Message(message.clone()), module),
            },
            Kind::Enum(kind) if kind.full_name() == NULL_VALUE => plain(json!({ "type": "null" })),
            Kind::Enum(kind) => self.reference(SchemaType::Enum(kind.clone()), module),
            kind => plain(scalar(kind)),
        }
    }
}

/// A wrapper has the JSON form of its only field.
fn unwrapped(kind: &Kind) -> Kind {
    let wrapper = kind.as_message().filter(|it| SpecialForm::of(it) == Some(SpecialForm::Wrapper));
    wrapper.and_then(|it| it.get_field(1)).map_or_else(|| kind.clone(), |field| field.kind())
}

fn any_of(usual: &ObjectText, other: Value) -> ObjectText {
    ObjectText::new().with("anyOf", format!("[{usual},{other}]"))
}

fn enumeration(kind: &EnumDescriptor, module: &DescribedModule) -> ObjectText {
    let comment = |path: &[i32]| module.comment(&kind.parent_file(), path);
    let values = kind.values().filter_map(|value| {
        let comment = comment(value.path()).replace('\n', " ");
        (!comment.is_empty()).then(|| format!("- `{}`: {comment}", value.name()))
    });
    let values: Vec<_> = values.collect();
    let described = [comment(kind.path()), values.join("\n")];
    let described: Vec<_> = described.into_iter().filter(|text| !text.is_empty()).collect();
    ObjectText::new()
        .with_text("type", "string")
        .with_text("description", &described.join("\n\n"))
        .with("enum", list(kind.values().map(|value| Value::from(value.name()))))
}

fn special(form: SpecialForm) -> Value {
    match form {
        SpecialForm::Timestamp => json!({ "type": "string", "format": "date-time" }),
        SpecialForm::Duration => json!({
            "type": "string",
            "pattern": r"^-?[0-9]+(\.[0-9]{1,9})?s$",
        }),
        SpecialForm::FieldMask => json!({ "type": "string" }),
        SpecialForm::Any => json!({
            "type": "object",
            "properties": { "@type": { "type": "string" } },
            "additionalProperties": true,
        }),
        SpecialForm::Struct => json!({ "type": "object", "additionalProperties": true }),
        SpecialForm::List => json!({ "type": "array", "items": {} }),
        SpecialForm::Value | SpecialForm::Wrapper => json!({}),
    }
}

fn scalar(kind: &Kind) -> Value {
    match kind {
        Kind::Bool => json!({ "type": "boolean" }),
        Kind::Float => json!({ "type": "number", "format": "float" }),
        Kind::Double => json!({ "type": "number", "format": "double" }),
        Kind::Bytes => json!({ "type": "string", "contentEncoding": "base64" }),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => {
            json!({ "type": "integer", "format": "int32" })
        }
        Kind::Uint32 | Kind::Fixed32 => {
            json!({ "type": "integer", "minimum": 0, "maximum": u32::MAX })
        }
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => {
            json!({ "type": "string", "format": "int64", "pattern": "^-?[0-9]{1,19}$" })
        }
        Kind::Uint64 | Kind::Fixed64 => {
            json!({ "type": "string", "format": "uint64", "pattern": "^[0-9]{1,20}$" })
        }
        Kind::String | Kind::Enum(_) | Kind::Message(_) => json!({ "type": "string" }),
    }
}

fn in_words(oneof: &OneofDescriptor) -> String {
    let names: Vec<_> = oneof.fields().map(|field| format!("`{}`", field.json_name())).collect();
    format!("At most one of {}.", names.join(", "))
}

/// Generators of clients do not know `not`, and ignore it; `oneOf` would give them types that nobody wants.
fn exclusive_pairs(oneof: &OneofDescriptor) -> Vec<Value> {
    let names: Vec<_> = oneof.fields().map(|field| field.json_name().to_owned()).collect();
    if names.len() > OPENAPI_ONEOF_MAX {
        return Vec::new();
    }
    let pair = |one: usize, other: usize| json!({ "required": [names[one], names[other]] });
    (0..names.len())
        .flat_map(|one| (one + 1..names.len()).map(move |other| (one, other)))
        .map(|(one, other)| pair(one, other))
        .collect()
}

/// `Cart.Item` for `shop.Cart.Item`.
pub fn without_package<'a>(full_name: &'a str, package: &str) -> &'a str {
    full_name.strip_prefix(package).map_or(full_name, |rest| rest.trim_start_matches('.'))
}

/// The names without package that several of the types have to which these messages lead.
pub fn ambiguous(mut open: Vec<MessageDescriptor>) -> HashSet<String> {
    let (mut seen, mut short, mut ambiguous) = (HashSet::new(), HashSet::new(), HashSet::new());
    let mut note = |full_name: &str, package: &str| {
        let is_new = seen.insert(full_name.to_owned());
        let name = without_package(full_name, package);
        if is_new && !short.insert(name.to_owned()) {
            ambiguous.insert(name.to_owned());
        }
        is_new
    };
    while let Some(message) = open.pop() {
        let is_plain = SpecialForm::of(&message).is_none();
        if !is_plain || !note(message.full_name(), message.package_name()) {
            continue;
        }
        for field in message.fields() {
            match field.kind() {
                Kind::Message(inner) => open.push(inner),
                Kind::Enum(kind) => _ = note(kind.full_name(), kind.package_name()),
                _ => {}
            }
        }
    }
    ambiguous
}
