//! The fields of a connection's opening that a host fills into later messages. The test kit does the same.

use std::collections::{HashMap, HashSet};

use protox::prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor,
    ReflectMessage, Value,
};

const KEY_OPTIONS: [&str; 3] =
    ["stead.entity_key", "cloudstate.entity_key", "cloudstate.legacy_entity_key"];

/// The numbers of the fields that lead to a field, and its own.
type FieldPath = Vec<u32>;

pub struct LastingFields {
    keys: Vec<FieldPath>,
    /// The fields that the method's access rule or limit reads.
    checked: Vec<FieldPath>,
}

impl LastingFields {
    /// By the full names of the methods that stream in both directions.
    pub fn of_all(pool: &DescriptorPool) -> HashMap<String, Self> {
        let mut by_method = HashMap::new();
        for service in pool.services() {
            for method in service.methods() {
                if method.is_client_streaming() && method.is_server_streaming() {
                    let fields = Self { keys: keys(method.input()), checked: checked(&method) };
                    by_method.insert(method.full_name().to_owned(), fields);
                }
            }
        }
        by_method
    }

    /// The call that adds them to a `StreamedMethod`.
    pub fn code(&self) -> String {
        format!(".with_lasting_fields({:?}, {:?})", self.keys, self.checked).replace('[', "&[")
    }
}

/// The key is in the request, or else in the nearest message within it that has one.
fn keys(request: MessageDescriptor) -> Vec<FieldPath> {
    let mut level = vec![(FieldPath::new(), request)];
    let mut visited = HashSet::new();
    let mut keys = Vec::new();
    while keys.is_empty() && !level.is_empty() {
        for (outer, message) in std::mem::take(&mut level) {
            for field in message.fields() {
                let mut path = outer.clone();
                path.push(field.number());
                if is_key(&field) {
                    keys.push(path);
                } else if let Kind::Message(inner) = field.kind()
                    && !field.is_list()
                    && !field.is_map()
                    && visited.insert(inner.full_name().to_owned())
                {
                    level.push((path, inner));
                }
            }
        }
    }
    keys
}

fn is_key(field: &FieldDescriptor) -> bool {
    KEY_OPTIONS.iter().any(|name| option(&field.options(), name) == Some(Value::Bool(true)))
}

fn checked(method: &MethodDescriptor) -> Vec<FieldPath> {
    let allow = option(&method.options(), "stead.allow")
        .or_else(|| option(&method.parent_service().options(), "stead.service_allow"));
    let mut names = Vec::new();
    if let Some(Value::List(claims)) = allow.and_then(|allow| member(&allow, "claims")) {
        names.extend(claims.iter().filter_map(|claim| member(claim, "equals_field")));
    }
    names.extend(option(&method.options(), "stead.limit").and_then(|limit| member(&limit, "by")));
    names.iter().filter_map(|name| path_of(method.input(), name.as_str()?)).collect()
}

fn path_of(request: MessageDescriptor, dotted_name: &str) -> Option<FieldPath> {
    let mut path = FieldPath::new();
    let mut kind = Kind::Message(request);
    for name in dotted_name.split('.') {
        let field = kind.as_message()?.get_field_by_name(name)?;
        path.push(field.number());
        kind = field.kind();
    }
    Some(path)
}

fn option(options: &DynamicMessage, name: &str) -> Option<Value> {
    let extension = options.descriptor().parent_pool().get_extension_by_name(name)?;
    options.has_extension(&extension).then(|| options.get_extension(&extension).into_owned())
}

fn member(message: &Value, name: &str) -> Option<Value> {
    Some(message.as_message()?.get_field_by_name(name)?.into_owned())
}
