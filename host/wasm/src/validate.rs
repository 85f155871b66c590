//! Checks a module before it is compiled. It must be a valid component of one of the contract's
//! worlds, import only granted interfaces, and not be built to exhaust the compiler.
//!
//! The first pass counts items and allocates little. Only then the validator runs. Neither of them
//! recurses into nested items.

use wasmparser::{
    ComponentType, Error, FunctionBody, Operator, Parser, Payload, Validator, WasmFeatures,
};

use crate::contract::Interfaces;
use crate::failure::ModuleError;
use crate::footprint::footprint_bytes;
use crate::limits;
use crate::properties::ModuleProperties;
use crate::wasi_handler::options::{WasiHandlerOptions, is_wasi_handler};
use crate::{http, sdk, wasi};
use stead_common::text;

const DISCOVERY: &str = "stead:function/discovery@";
const ENTITY: &str = "stead:function/entity@";
const ACTION: &str = "stead:function/action@";
const REPLICATED: &str = "stead:function/replicated@";
const VIEW: &str = "stead:function/view@";
const TYPES: &str = "stead:function/types@";
const ATOMIC: &str = "stead:function/atomic@";
const CALLS: &str = "stead:function/calls@";
const CONNECTIONS: &str = "stead:function/connections@";
const DATA: &str = "stead:function/data@";
const HTTP: &str = "stead:function/http@";
const OUTPUT: &str = "stead:function/output@";
const REQUESTS: &str = "stead:function/requests@";
const RESPONSE: &str = "stead:function/response@";
const SECRETS: &str = "stead:function/secrets@";
const TASKS: &str = "stead:function/tasks@";
const UPLOADS: &str = "stead:function/uploads@";
/// The custom section with the names of interfaces that the component imports and never calls.
pub const UNUSED: &str = "stead:unused";
/// The same for interfaces that it may never call.
pub const OPTIONAL: &str = "stead:optional";
const VERSION: &str = "0.1.0";
const ACCEPTED: &str = "0.1.";
const UNDECLARED_RELAXED: &str = "it has relaxed vector instructions, whose results differ between processors; compile \
    it without relaxed-simd or, if it has only actions, declare that it computes: in Rust with `compute = true` below \
    [package.metadata.stead], otherwise with the word `compute` in the custom section stead:properties";

/// The exports and imports of a valid component, and the size of its instances.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ModuleInfo {
    pub interfaces: Interfaces,
    pub imports_wasi: bool,
    /// `calls` or `tasks`. Only actions may call these functions.
    pub imports_calls: bool,
    pub imports_response: bool,
    /// Only actions may send requests, to origins that are granted: by `stead:function/http` or
    /// `requests`, or by `wasi:http`.
    pub imports_http: bool,
    pub imports_wasi_http: bool,
    pub imports_secrets: bool,
    /// Its one action is the export `wasi:http/incoming-handler`.
    pub is_wasi_handler: bool,
    /// What each instance takes beside its linear memories and its tables.
    pub footprint_bytes: usize,
}

impl ModuleInfo {
    pub const BYTES: usize = 8;

    /// What the validating process returns and the cache keeps.
    pub fn to_bytes(self) -> [u8; Self::BYTES] {
        let Interfaces { entity, action, view, replicated } = self.interfaces;
        let flags = [
            entity,
            action,
            view,
            self.imports_wasi,
            self.imports_calls,
            self.imports_response,
            self.imports_http,
            self.imports_wasi_http,
            self.imports_secrets,
            replicated,
            // The caches of 0.2.0 have other facts in these two bits.
            false,
            false,
            self.is_wasi_handler,
            // The caches of 0.3.0 have another fact in this bit.
            false,
        ];
        let flags = flags.into_iter().rev().fold(0, |all, flag| all << 1 | u64::from(flag));
        ((self.footprint_bytes as u64) << 16 | flags).to_le_bytes()
    }

    pub fn from_bytes(bytes: [u8; Self::BYTES]) -> Self {
        let flags = u64::from_le_bytes(bytes);
        let flag = |bit: u8| flags >> bit & 1 == 1;
        Self {
            interfaces: Interfaces {
                entity: flag(0),
                action: flag(1),
                view: flag(2),
                replicated: flag(9),
            },
            imports_wasi: flag(3),
            imports_calls: flag(4),
            imports_response: flag(5),
            imports_http: flag(6),
            imports_wasi_http: flag(7),
            imports_secrets: flag(8),
            is_wasi_handler: flag(12),
            footprint_bytes: (flags >> 16) as usize,
        }
    }
}

/// Takes long for some modules, so it runs in a process of its own.
pub fn check(module: &[u8]) -> Result<ModuleInfo, ModuleError> {
    check_header(module)?;
    let names = count(module)?;
    let info = check_world(&names).map_err(|refusal| sdk::explained(refusal, module))?;
    let mut features = features();
    if ModuleProperties::declared(module)?.is_some_and(|properties| properties.computes) {
        features |= WasmFeatures::RELAXED_SIMD;
    }
    if let Err(error) = Validator::new_with_features(features).validate_all(module) {
        let mut relaxed = Validator::new_with_features(features | WasmFeatures::RELAXED_SIMD);
        if relaxed.validate_all(module).is_ok() {
            return Err(ModuleError::Invalid { reason: UNDECLARED_RELAXED.into() });
        }
        return Err(invalid(error));
    }
    Ok(ModuleInfo { footprint_bytes: footprint_bytes(module, features)?, ..info })
}

/// The facts that [`check`] would find if this valid module had a section [`UNUSED`] with these names.
pub fn without_unused(
    info: ModuleInfo,
    module: &[u8],
    unused: &str,
) -> Result<ModuleInfo, ModuleError> {
    let names = Names { unused: unused.to_owned(), ..count(module)? };
    Ok(ModuleInfo { footprint_bytes: info.footprint_bytes, ..check_world(&names)? })
}

/// Whether the module says that it may do without HTTP requests.
pub fn is_http_optional(module: &[u8]) -> bool {
    // Runtimes import all of `wasi:http`, whether the program sends requests or not.
    if WasiHandlerOptions::of(module).is_some() {
        return true;
    }
    let mut payloads = Parser::new(0).parse_all(module).map_while(Result::ok);
    payloads.any(|payload| match payload {
        Payload::CustomSection(section) if section.name() == OPTIONAL => {
            String::from_utf8_lossy(section.data())
                .split_whitespace()
                .any(|it| it.starts_with(HTTP))
        }
        _ => false,
    })
}

/// The same proposals as in the engine's [`configuration`](crate::compile::configuration).
fn features() -> WasmFeatures {
    WasmFeatures::WASM2
        | WasmFeatures::TAIL_CALL
        | WasmFeatures::EXTENDED_CONST
        | WasmFeatures::COMPONENT_MODEL
}

/// Cheap, unlike the rest of [`check`].
pub fn check_header(module: &[u8]) -> Result<(), ModuleError> {
    if module.is_empty() {
        return Err(ModuleError::Empty);
    }
    if module.len() > limits::MODULE_BYTES_MAX {
        return Err(ModuleError::TooLarge { bytes: module.len(), max: limits::MODULE_BYTES_MAX });
    }
    if module.starts_with(b"\x7fELF") {
        return Err(ModuleError::Precompiled);
    }
    if !module.starts_with(b"\0asm") {
        return Err(ModuleError::NotWasm { reason: "it does not begin with \\0asm".into() });
    }
    match module.get(4..8) {
        None => Err(ModuleError::NotWasm { reason: "it ends within the first 8 bytes".into() }),
        Some([_, _, 1, 0]) => Ok(()),
        Some([1, 0, 0, 0]) => Err(ModuleError::CoreModule),
        Some(version) => Err(ModuleError::NotWasm {
            reason: format!("its version field is {version:02x?}, of no known kind"),
        }),
    }
}

/// The names that the component imports and exports.
#[derive(Default)]
struct Names {
    imports: Vec<String>,
    exports: Vec<String>,
    unused: String,
}

#[derive(Default)]
struct ItemCounts {
    depth: usize,
    component_items: usize,
    core_modules: usize,
    core_functions: usize,
    core_types: usize,
    core_items: usize,
}

fn count(module: &[u8]) -> Result<Names, ModuleError> {
    let mut names = Names::default();
    let mut counts = ItemCounts::default();
    for payload in Parser::new(0).parse_all(module) {
        counts.add(module, payload.map_err(invalid)?, &mut names)?;
    }
    Ok(names)
}

impl ItemCounts {
    fn add(
        &mut self,
        module: &[u8],
        payload: Payload<'_>,
        names: &mut Names,
    ) -> Result<(), ModuleError> {
        match payload {
            Payload::Version { .. } => {
                self.depth += 1;
                at_most("nested components", self.depth, limits::COMPONENT_NESTING_MAX)
            }
            Payload::End(_) => {
                self.depth = self.depth.saturating_sub(1);
                Ok(())
            }
            Payload::ModuleSection { .. } => {
                add("core modules", &mut self.core_modules, 1, limits::CORE_MODULES_MAX)
            }
            Payload::FunctionSection(section) => {
                let functions = &mut self.core_functions;
                add("functions", functions, section.count(), limits::CORE_FUNCTIONS_MAX)
            }
            Payload::CodeSectionEntry(body) => check_body(&body),
            Payload::TypeSection(section) => self.add_core_types(section.count()),
            Payload::CoreTypeSection(section) => self.add_core_types(section.count()),
            Payload::ImportSection(section) => self.add_core_items(section.count()),
            Payload::ExportSection(section) => self.add_core_items(section.count()),
            Payload::GlobalSection(section) => self.add_core_items(section.count()),
            Payload::ElementSection(section) => self.add_core_items(section.count()),
            Payload::DataSection(section) => self.add_core_items(section.count()),
            Payload::ComponentInstanceSection(section) => self.add_component_items(section.count()),
            Payload::ComponentAliasSection(section) => self.add_component_items(section.count()),
            Payload::ComponentCanonicalSection(section) => {
                self.add_component_items(section.count())
            }
            Payload::InstanceSection(section) => self.add_component_items(section.count()),
            Payload::ComponentImportSection(section) => {
                self.add_component_items(section.count())?;
                if self.depth == 1 {
                    for import in section {
                        names.imports.push(import.map_err(invalid)?.name.name.to_owned());
                    }
                }
                Ok(())
            }
            Payload::ComponentExportSection(section) => {
                self.add_component_items(section.count())?;
                if self.depth == 1 {
                    for export in section {
                        names.exports.push(export.map_err(invalid)?.name.name.to_owned());
                    }
                }
                Ok(())
            }
            Payload::ComponentTypeSection(section) => {
                self.add_component_items(section.count())?;
                check_type_nesting(module.get(section.range()).unwrap_or(module))?;
                for ty in section {
                    check_type(&ty.map_err(invalid)?)?;
                }
                Ok(())
            }
            Payload::CustomSection(section) if self.depth == 1 && section.name() == UNUSED => {
                names.unused = String::from_utf8_lossy(section.data()).into_owned();
                Ok(())
            }
            // The rest is small, or the validator refuses it.
            _ => Ok(()),
        }
    }

    fn add_core_types(&mut self, found: u32) -> Result<(), ModuleError> {
        add("core types", &mut self.core_types, found, limits::CORE_TYPES_MAX)
    }

    fn add_core_items(&mut self, found: u32) -> Result<(), ModuleError> {
        add("core items", &mut self.core_items, found, limits::CORE_ITEMS_MAX)
    }

    fn add_component_items(&mut self, found: u32) -> Result<(), ModuleError> {
        add("component items", &mut self.component_items, found, limits::COMPONENT_ITEMS_MAX)
    }
}

fn check_body(body: &FunctionBody<'_>) -> Result<(), ModuleError> {
    let bytes = body.range().end.saturating_sub(body.range().start);
    at_most("bytes in one function", bytes, limits::CORE_FUNCTION_BYTES_MAX)?;
    // A branch takes at least a byte, so a small body cannot have too many.
    if bytes <= limits::CORE_BRANCH_TABLE_MAX {
        return Ok(());
    }
    for operator in body.get_operators_reader().map_err(invalid)? {
        if let Operator::BrTable { targets } = operator.map_err(invalid)? {
            let targets = targets.len() as usize;
            at_most("branches in one br_table", targets, limits::CORE_BRANCH_TABLE_MAX)?;
        }
    }
    Ok(())
}

/// The parser recurses into types that declare types, so their depth must be checked before it
/// reads them. Each component or instance type within another one begins with the bytes 01 41 or 01
/// 42.
fn check_type_nesting(section: &[u8]) -> Result<(), ModuleError> {
    let nested = section.windows(2).filter(|pair| matches!(pair, [0x01, 0x41 | 0x42])).count();
    at_most("types within types", nested, limits::COMPONENT_TYPE_NESTING_MAX)
}

fn check_type(ty: &ComponentType<'_>) -> Result<(), ModuleError> {
    use wasmparser::ComponentDefinedType as Defined;
    let (what, found) = match ty {
        ComponentType::Defined(Defined::Record(fields)) => ("fields in one record", fields.len()),
        ComponentType::Defined(Defined::Variant(cases)) => ("cases in one variant", cases.len()),
        ComponentType::Defined(Defined::Tuple(fields)) => ("fields in one tuple", fields.len()),
        ComponentType::Defined(Defined::Enum(cases)) => ("cases in one enum", cases.len()),
        _ => return Ok(()),
    };
    at_most(what, found, limits::COMPONENT_TYPE_FIELDS_MAX)
}

fn check_exports(names: &Names) -> Result<ModuleInfo, ModuleError> {
    if is_wasi_handler(&names.exports) {
        let interfaces = Interfaces { action: true, ..Interfaces::default() };
        return Ok(ModuleInfo { interfaces, is_wasi_handler: true, ..ModuleInfo::default() });
    }
    let missing = |what: String| Err(ModuleError::WrongWorld { missing: what });
    if !exports(names, DISCOVERY)? {
        return missing(format!("{DISCOVERY}{VERSION}"));
    }
    let interfaces = Interfaces {
        entity: exports(names, ENTITY)?,
        action: exports(names, ACTION)?,
        view: exports(names, VIEW)?,
        replicated: exports(names, REPLICATED)?,
    };
    if interfaces == Interfaces::default() {
        return missing(format!(
            "any of {ENTITY}{VERSION}, {ACTION}{VERSION}, {REPLICATED}{VERSION} and {VIEW}{VERSION}"
        ));
    }
    Ok(ModuleInfo { interfaces, ..ModuleInfo::default() })
}

fn check_world(names: &Names) -> Result<ModuleInfo, ModuleError> {
    let mut info = check_exports(names)?;
    let is = |import: &str, prefix: &str| {
        import.strip_prefix(prefix).is_some_and(|version| version.starts_with(ACCEPTED))
    };
    let is_used = |import: &str| !names.unused.split_whitespace().any(|unused| import == unused);
    for import in &names.imports {
        let (import, is_used) = (&**import, is_used(import));
        if wasi::is_granted(import) {
            info.imports_wasi = true;
        } else if http::is_http(import) {
            info.imports_wasi = true;
            info.imports_wasi_http = true;
        } else if is(import, CALLS) || is(import, TASKS) {
            info.imports_calls |= is_used;
        } else if is(import, RESPONSE) {
            info.imports_response = is_used;
        } else if is(import, HTTP) {
            info.imports_http |= is_used;
        } else if is(import, REQUESTS) || is(import, UPLOADS) {
            let has_no_http = names.unused.split_whitespace().any(|unused| is(unused, HTTP));
            info.imports_http |= is_used && !has_no_http;
        } else if is(import, SECRETS) {
            info.imports_secrets = is_used;
        } else if ![TYPES, OUTPUT, DATA, ATOMIC, CONNECTIONS]
            .into_iter()
            .any(|interface| is(import, interface))
        {
            return Err(ModuleError::ImportNotGranted { import: text::printable(import, 256) });
        }
    }
    Ok(info)
}

/// Whether the component exports an interface of the contract, in an accepted version.
fn exports(names: &Names, prefix: &str) -> Result<bool, ModuleError> {
    match names.exports.iter().find_map(|name| name.strip_prefix(prefix)) {
        Some(version) if version.starts_with(ACCEPTED) => Ok(true),
        Some(version) => Err(ModuleError::WrongVersion { found: text::printable(version, 64) }),
        None => Ok(false),
    }
}

fn add(what: &str, total: &mut usize, found: u32, max: usize) -> Result<(), ModuleError> {
    *total = total.saturating_add(found as usize);
    at_most(what, *total, max)
}

fn at_most(what: &str, found: usize, max: usize) -> Result<(), ModuleError> {
    if found <= max {
        return Ok(());
    }
    Err(ModuleError::TooCostly { what: format!("{found} {what}"), max: max.to_string() })
}

fn invalid(error: Error) -> ModuleError {
    ModuleError::Invalid { reason: text::printable(&error.to_string(), 512) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{Guest, with_section};

    fn refusal(module: &[u8]) -> ModuleError {
        check(module).expect_err("refused")
    }

    fn parse(wat: &str) -> Vec<u8> {
        wat::parse_str(wat).expect("parses")
    }

    /// Which limit the module exceeds.
    fn too_costly(module: &[u8]) -> String {
        match refusal(module) {
            ModuleError::TooCostly { what, .. } => what,
            other => panic!("too costly is expected: {other}"),
        }
    }

    const ENTITIES: ModuleInfo = ModuleInfo {
        interfaces: Interfaces { entity: true, action: false, view: false, replicated: false },
        imports_wasi: false,
        imports_calls: false,
        imports_response: false,
        imports_http: false,
        imports_wasi_http: false,
        imports_secrets: false,
        is_wasi_handler: false,
        footprint_bytes: 0,
    };

    /// Only what it imports and exports.
    fn check(module: &[u8]) -> Result<ModuleInfo, ModuleError> {
        super::check(module).map(|info| ModuleInfo { footprint_bytes: 0, ..info })
    }

    #[test]
    fn accepts_a_component_of_our_world() {
        assert_eq!(check(&Guest::new().component()), Ok(ENTITIES));
    }

    #[test]
    fn accepts_later_versions_of_the_same_world() {
        let module = Guest::new().replacing("@0.1.0", "@0.1.7").component();
        assert_eq!(check(&module), Ok(ENTITIES));
    }

    #[test]
    fn accepts_a_component_of_actions_that_imports_calls() {
        let interfaces = Interfaces { entity: false, action: true, view: false, replicated: false };
        let info = ModuleInfo { interfaces, imports_calls: true, ..ENTITIES };
        assert_eq!(check(&Guest::acting().component()), Ok(info));
    }

    #[test]
    fn what_a_component_does_not_use_counts_as_not_imported() {
        let names = "stead:function/http@0.1.0 stead:function/calls@0.1.0";
        let module = with_section(Guest::acting().component(), UNUSED, names);
        let interfaces = Interfaces { entity: false, action: true, view: false, replicated: false };
        assert_eq!(check(&module), Ok(ModuleInfo { interfaces, ..ENTITIES }));
    }

    #[test]
    fn information_comes_back_as_it_was() {
        for flags in 0..1_u64 << 13 {
            // Two bits are no longer in use.
            let flags = flags & !(0b11 << 10);
            let bytes = ((flags * 12_345) << 16 | flags).to_le_bytes();
            assert_eq!(ModuleInfo::from_bytes(bytes).to_bytes(), bytes);
        }
    }

    #[test]
    fn refuses_a_component_without_a_function() {
        let module = parse(
            r#"(component (instance $empty)
                (export "stead:function/discovery@0.1.0" (instance $empty)))"#,
        );
        let refusal = refusal(&module).to_string();
        assert!(refusal.contains("stead:function/action@0.1.0"), "{refusal}");
    }

    #[test]
    fn refuses_other_versions_of_the_world_by_name() {
        let module = Guest::new().replacing("@0.1.0", "@0.2.0").component();
        assert_eq!(refusal(&module), ModuleError::WrongVersion { found: "0.2.0".into() });
    }

    #[test]
    fn refuses_another_world_and_says_what_is_missing() {
        let missing = "stead:function/discovery@0.1.0".to_owned();
        assert_eq!(refusal(&parse("(component)")), ModuleError::WrongWorld { missing });
    }

    #[test]
    fn refuses_nothing_and_too_much() {
        assert_eq!(refusal(b""), ModuleError::Empty);
        let large = vec![0; limits::MODULE_BYTES_MAX + 1];
        let max = limits::MODULE_BYTES_MAX;
        assert_eq!(refusal(&large), ModuleError::TooLarge { bytes: max + 1, max });
    }

    #[test]
    fn refuses_what_is_not_wasm() {
        for bytes in [&b"hello, world"[..], b"\0", b"\0asm", b"\0asm\x01\0", b"\0asm\x09\0\x07\0"] {
            let refusal = refusal(bytes);
            assert!(matches!(refusal, ModuleError::NotWasm { .. }), "{refusal}");
        }
    }

    #[test]
    fn refuses_a_core_module_and_says_how_to_encode_it() {
        assert_eq!(refusal(&Guest::new().core()), ModuleError::CoreModule);
    }

    #[test]
    fn refuses_a_precompiled_module() {
        let engine = wasmtime::Engine::new(&crate::compile::configuration(
            crate::variant::CodeVariant::PLAIN,
        ))
        .expect("engine");
        let compiled = engine.precompile_component(&Guest::new().component()).expect("compiles");
        assert_eq!(refusal(&compiled), ModuleError::Precompiled);
    }

    #[test]
    fn refuses_an_upload_that_was_cut_short_anywhere() {
        let module = Guest::new().component();
        let exports = Parser::new(0).parse_all(&module).filter_map(|payload| match payload {
            Ok(Payload::ComponentExportSection(section)) => Some(section.range().end),
            _ => None,
        });
        // After the last export come names for people, which are not checked.
        let needed = exports.last().expect("exports");
        for end in (8..needed).step_by(7) {
            let refusal = refusal(&module[..end]);
            assert!(
                matches!(refusal, ModuleError::Invalid { .. } | ModuleError::WrongWorld { .. }),
                "{refusal}"
            );
        }
    }

    #[test]
    fn refuses_bytes_that_were_changed_or_accepts_them_as_valid() {
        let module = Guest::new().component();
        for at in (8..module.len()).step_by(3) {
            let mut module = module.clone();
            module[at] ^= 0x55;
            let _ = check(&module);
        }
    }

    #[test]
    fn refuses_a_component_that_does_not_validate() {
        let module = Guest::new().component();
        // The body of the function that pushes a constant and returns it.
        let at = module.windows(4).rposition(|code| code == [0x41, 0x10, 0x0b, 0x0b]);
        let mut module = module.clone();
        match at {
            Some(at) => module[at] = 0x42,
            None => {
                let at = module.windows(3).rposition(|code| code == [0x41, 0x10, 0x0b]);
                module[at.expect("a constant")] = 0x42;
            }
        }
        let refusal = refusal(&module);
        assert!(matches!(refusal, ModuleError::Invalid { .. }), "{refusal}");
    }

    #[test]
    fn grants_the_closed_wasi_and_nothing_else() {
        let import = r#"(import "wasi:random/random@0.2.3" "get-random-u64" (func (result i64)))"#;
        let module = Guest::new().with_wasi().with_imports(import).component();
        assert_eq!(check(&module), Ok(ModuleInfo { imports_wasi: true, ..ENTITIES }));

        let import = r#"(import "wasi:config/store@0.2.3" "name" (func (result i32)))"#;
        let module = Guest::new().with_wasi().with_imports(import).component();
        let import = "wasi:config/store@0.2.3".to_owned();
        assert_eq!(refusal(&module), ModuleError::ImportNotGranted { import });
    }

    #[test]
    fn refuses_too_many_functions() {
        let functions = "(func)".repeat(limits::CORE_FUNCTIONS_MAX + 1);
        let module = parse(&format!("(component (core module {functions}))"));
        assert_eq!(too_costly(&module), "200001 functions");
    }

    #[test]
    fn refuses_one_enormous_function() {
        let body = "nop ".repeat(limits::CORE_FUNCTION_BYTES_MAX);
        let module = parse(&format!("(component (core module (func {body})))"));
        assert!(too_costly(&module).contains("bytes in one function"));
    }

    #[test]
    fn refuses_an_enormous_branch_table() {
        let targets = "0 ".repeat(limits::CORE_BRANCH_TABLE_MAX + 2);
        let module =
            parse(&format!("(component (core module (func (br_table {targets} (i32.const 0)))))"));
        assert_eq!(too_costly(&module), "20001 branches in one br_table");
    }

    #[test]
    fn refuses_enormous_records() {
        let fields: String = (0..=limits::COMPONENT_TYPE_FIELDS_MAX)
            .map(|number| format!(r#"(field "f{number}" u8)"#))
            .collect();
        let module = parse(&format!("(component (type (record {fields})))"));
        assert_eq!(too_costly(&module), "2001 fields in one record");
    }

    #[test]
    fn refuses_deeply_nested_components() {
        let module = parse(&format!("{}{}", "(component ".repeat(100), ")".repeat(100)));
        assert!(too_costly(&module).contains("nested components"));
    }

    #[test]
    fn refuses_types_nested_without_end_before_it_reads_them() {
        const DEPTH: usize = 1_000_000;
        // Instance types of one declaration each, which is the next one.
        let mut section = vec![1];
        for _ in 0..DEPTH {
            section.extend([0x42, 1, 1]);
        }
        section.extend([0x42, 0]);
        let mut module = b"\0asm\x0d\0\x01\0\x07".to_vec();
        let mut length = section.len();
        while length > 0x7f {
            module.push(length as u8 | 0x80);
            length >>= 7;
        }
        module.push(length as u8);
        module.extend(section);
        assert!(too_costly(&module).contains("types within types"));
    }
}
