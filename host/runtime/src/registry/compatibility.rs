//! What a new module breaks for clients and for stored data: pure code over two descriptor pools.

use std::fmt;

use prost_reflect::{FieldDescriptor, Kind as FieldKind, MessageDescriptor, MethodDescriptor};

use crate::registry::key::key_paths;
use crate::registry::modules::LoadedModule;

/// What must not change by accident. An operator can allow a rule's changes in one deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    MethodRemoved,
    MethodStreams,
    KeyMoved,
    FieldRenumbered,
    FieldType,
}

/// A change that breaks a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Break {
    pub rule: Rule,
    pub what: String,
}

impl Rule {
    pub const ALL: [Self; 5] = [
        Self::MethodRemoved,
        Self::MethodStreams,
        Self::KeyMoved,
        Self::FieldRenumbered,
        Self::FieldType,
    ];

    /// As `--allow` takes it.
    pub fn name(self) -> &'static str {
        match self {
            Self::MethodRemoved => "method-removed",
            Self::MethodStreams => "method-streams",
            Self::KeyMoved => "key-moved",
            Self::FieldRenumbered => "field-renumbered",
            Self::FieldType => "field-type",
        }
    }

    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|rule| rule.name() == name)
    }
}

impl fmt::Display for Break {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.what, self.rule.name())
    }
}

/// What `new` breaks that `old` promised. Both have a service or a journal in common.
pub fn breaks(old: &LoadedModule, new: &LoadedModule) -> Vec<Break> {
    let mut found = Vec::new();
    for was in &old.services {
        let Some(is) = new.services.iter().find(|is| is.name == was.name) else { continue };
        for (name, method) in &was.methods {
            match is.methods.get(name) {
                Some(now) => compare_methods(&method.descriptor, &now.descriptor, &mut found),
                None => found.push(Break {
                    rule: Rule::MethodRemoved,
                    what: format!("the method {name} of {} is gone", was.name),
                }),
            }
        }
    }
    let is_foreign = |name: &str| name.starts_with("google.") || name.starts_with("stead.");
    for was in old.module.pool.all_messages().filter(|was| !is_foreign(was.full_name())) {
        if let Some(is) = new.module.pool.get_message_by_name(was.full_name()) {
            compare_messages(&was, &is, &mut found);
        }
    }
    found
}

fn compare_methods(was: &MethodDescriptor, is: &MethodDescriptor, found: &mut Vec<Break>) {
    let method = was.full_name();
    let streams =
        |method: &MethodDescriptor| (method.is_client_streaming(), method.is_server_streaming());
    if streams(was) != streams(is) {
        let what = format!("{method} streams other messages than before");
        found.push(Break { rule: Rule::MethodStreams, what });
    }
    let (old_key, new_key) = (key(&was.input()), key(&is.input()));
    if old_key != new_key {
        let what = format!(
            "{method} finds its entity by {}, and did by {}",
            new_key.join(" and "),
            old_key.join(" and ")
        );
        found.push(Break { rule: Rule::KeyMoved, what });
    }
    // Messages of the same name are compared anyway.
    for (was, is) in [(was.input(), is.input()), (was.output(), is.output())] {
        if was.full_name() != is.full_name() {
            compare_messages(&was, &is, found);
        }
    }
}

fn key(message: &MessageDescriptor) -> Vec<String> {
    let shown = |path: Vec<FieldDescriptor>| {
        let numbers: Vec<_> = path.iter().map(|field| field.number().to_string()).collect();
        format!("field {}", numbers.join("."))
    };
    key_paths(message).into_iter().map(shown).collect()
}

fn compare_messages(was: &MessageDescriptor, is: &MessageDescriptor, found: &mut Vec<Break>) {
    let fields = was.fields().filter(|_| !was.is_map_entry());
    for field in fields {
        let name = field.full_name();
        if let Some(now) =
            is.get_field_by_name(field.name()).filter(|now| now.number() != field.number())
        {
            let what =
                format!("{name} has the number {}, and had {}", now.number(), field.number());
            found.push(Break { rule: Rule::FieldRenumbered, what });
            continue;
        }
        let Some(now) = is.get_field(field.number()) else { continue };
        if form(&field) != form(&now) {
            let what = format!("{name} is {}, and was {}", shown(&now), shown(&field));
            found.push(Break { rule: Rule::FieldType, what });
        }
    }
}

/// Fields of the same form can read each other's bytes.
#[derive(PartialEq, Eq)]
enum WireForm {
    Varint,
    ZigZag,
    Fixed32,
    Fixed64,
    Float,
    Double,
    Text,
    Message,
}

fn form(field: &FieldDescriptor) -> (WireForm, bool) {
    let form = match field.kind() {
        FieldKind::Int32
        | FieldKind::Int64
        | FieldKind::Uint32
        | FieldKind::Uint64
        | FieldKind::Bool
        | FieldKind::Enum(_) => WireForm::Varint,
        FieldKind::Sint32 | FieldKind::Sint64 => WireForm::ZigZag,
        FieldKind::Fixed32 | FieldKind::Sfixed32 => WireForm::Fixed32,
        FieldKind::Fixed64 | FieldKind::Sfixed64 => WireForm::Fixed64,
        FieldKind::Float => WireForm::Float,
        FieldKind::Double => WireForm::Double,
        FieldKind::String | FieldKind::Bytes => WireForm::Text,
        // Messages are compared by themselves.
        FieldKind::Message(_) => WireForm::Message,
    };
    (form, field.is_list() || field.is_map())
}

/// As in a .proto.
fn shown(field: &FieldDescriptor) -> String {
    let kind = match field.kind() {
        FieldKind::Message(message) => message.full_name().to_owned(),
        FieldKind::Enum(kind) => kind.full_name().to_owned(),
        kind => format!("{kind:?}").to_lowercase(),
    };
    if field.is_map() {
        "a map".to_owned()
    } else if field.is_list() {
        format!("repeated {kind}")
    } else {
        kind
    }
}
