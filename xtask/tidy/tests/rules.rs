//! Keeps the house in order: what style can be checked by reading the source is checked here.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use stead_tidy::circles::circles;
use stead_tidy::{Source, all_sources, code_lines, sources, without_test_modules};

const LINES_MAX: usize = 700;

/// The crates with more than a few files, by their source directories.
const CRATES: &[&str] = &[
    "host/common/src",
    "host/brokers/src",
    "host/crdt/src",
    "host/journal/src",
    "host/query/src",
    "host/tables/src",
    "host/wasm/src",
    "host/registry/src",
    "host/cluster/src",
    "host/runtime/src",
    "host/codec/src",
    "host/otlp/src",
    "host/outgoing/src",
    "host/admin/src",
    "host/node/src",
    "host/tokens/src",
    "host/cli/src",
    "host/gateway/src",
    "host/src",
    "guest-sdk/src",
];

/// So many files may use each other in a circle.
const CIRCLE_FILES_MAX: usize = 3;

const RUNTIME: &str = "host/runtime/src";

/// The layers of the runtime crate, from the ground up. A module names only its own layer or lower ones.
/// Between crates the compiler sees to that.
const LAYERS: &[(&str, u32)] = &[
    ("limits", 0),
    ("driver", 0),
    ("store_clock", 0),
    ("secrets", 0),
    ("printed", 0),
    ("request", 1),
    ("limiter", 1),
    ("rollout", 2),
    ("entity", 2),
    ("atomic", 2),
    ("schedules", 2),
    ("outbox", 2),
    ("timers", 2),
    ("action", 2),
    ("replicated", 2),
    ("topic", 3),
    ("reader", 3),
    ("consumer", 3),
    ("view", 3),
    ("audit", 3),
    ("groups", 3),
    ("feed", 3),
    ("upgrade", 3),
    ("retention", 4),
    ("receipt_sweep", 4),
    ("workflow_list", 4),
    ("router", 4),
    ("functions", 4),
    ("live_query", 5),
    ("document", 5),
    ("test_clock", 5),
];

/// Names that several types may have, because each is private to a file and plain there.
const SHARED_NAMES: &[&str] = &["Inner", "State"];

/// What a host must not do where a guest or the network decides whether it happens.
const PANICS: &[&str] =
    &[".unwrap()", ".expect(", "panic!(", "unreachable!(", "todo!(", "unimplemented!("];

/// Panics that input cannot reach: file, words on the line, and why.
const PANICS_ALLOWED: &[(&str, &str, &str)] = &[
    ("journal/src/sqlite.rs", "self.0.pack(None).await.unwrap()", "behind cfg(test)"),
    ("journal/src/sqlite.rs", "self.0.sort_in_receipts().await.unwrap()", "behind cfg(test)"),
    ("journal/src/sqlite.rs", "sqlx::query(statement).execute(writer", "behind cfg(test)"),
];

/// Only `common/src/clock.rs` asks what time it is, so that tests can stop it.
const CLOCKS: &[&str] = &["Instant::now()", "SystemTime::now()"];

/// What macOS lacks, or does differently. CI does not compile for it.
const ONLY_LINUX: &[&str] = &[
    "\"/proc",
    "\"/sys",
    "target_os",
    "os::linux",
    "mremap",
    "madvise",
    "statx",
    "statfs",
    "prlimit",
    "prctl",
    "Boottime",
    "set_parent_process_death_signal",
    "pidfd",
    "inotify",
];

/// Bounds that are not the host's to set: file, constant, and why it stays there.
const BOUNDS_ALLOWED: &[(&str, &str, &str)] = &[
    ("registry/src/message_schema.rs", "DEPTH_MAX", "protobuf's"),
    ("cli/src/examples.rs", "SERVICES_SHOWN_MAX", "what fits on a terminal"),
];

#[test]
fn layers_of_the_runtime_name_only_lower_layers() {
    let mut faults = String::new();
    for file in sources(RUNTIME) {
        let module = module_of(&file.path);
        if module == "lib" {
            continue;
        }
        let Some(layer) = layer_of(module) else {
            let _ = writeln!(faults, "{}: is on no layer", file.path);
            continue;
        };
        // Joined, because an import group may go over several lines.
        let code: String = code_lines(&file.text).map(|(_, code)| code).collect();
        for name in crate_paths(&code) {
            if layer_of(&name).is_some_and(|named| named > layer) {
                let _ = writeln!(faults, "{}: names the higher layer {name}", file.path);
            }
        }
    }
    assert!(faults.is_empty(), "\n{faults}");
}

#[test]
fn the_registry_names_neither_kinds_nor_verification() {
    let above = ["kind", "verification"];
    for file in sources("host/registry/src") {
        if !above.iter().any(|module| file.path.contains(&format!("src/{module}"))) {
            let named =
                crate_paths(&code_lines(&file.text).map(|(_, code)| code).collect::<String>());
            assert!(!above.iter().any(|module| named.contains(*module)), "{}", file.path);
        }
    }
}

#[test]
fn a_crate_of_the_host_without_unsafe_code_forbids_it() {
    for src in CRATES.iter().filter(|src| src.starts_with("host/")) {
        let files = sources(src);
        let has = |text| files.iter().any(|file| file.text.contains(text));
        assert!(has("unsafe {") || has("#![forbid(unsafe_code)]"), "{src}");
    }
}

#[test]
fn a_path_climbs_one_module_at_most() {
    let mut faults = String::new();
    for file in sources("host") {
        for (line, code) in code_lines(&file.text) {
            if code.contains("super::super::") {
                let _ = writeln!(faults, "{}:{line}: write crate:: instead", file.path);
            }
        }
    }
    assert!(faults.is_empty(), "\n{faults}");
}

#[test]
fn few_files_use_each_other_in_a_circle() {
    let mut faults = String::new();
    for src in CRATES {
        let mut files = without_test_modules(sources(src));
        files.retain(|file| !file.is_generated());
        for circle in circles(src, &files) {
            if circle.len() > CIRCLE_FILES_MAX {
                let _ = writeln!(faults, "{src}: {} files: {}", circle.len(), circle.join(" "));
            }
        }
    }
    assert!(faults.is_empty(), "at most {CIRCLE_FILES_MAX} files may use each other:\n{faults}");
}

#[test]
fn a_name_means_one_type() {
    let mut places: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for file in host_files_without_test_modules() {
        for (line, code) in code_lines(file.before_tests()) {
            if let Some(name) = type_name(code) {
                places.entry(name.to_owned()).or_default().push(format!("{}:{line}", file.path));
            }
        }
    }
    let mut faults = String::new();
    for (name, places) in places {
        if places.len() > 1 && !SHARED_NAMES.contains(&name.as_str()) {
            let _ = writeln!(faults, "{name}: {}", places.join(" "));
        }
    }
    assert!(faults.is_empty(), "one name for several types:\n{faults}");
}

#[test]
fn types_are_known_by_their_declaration() {
    assert_eq!(type_name("pub(super) struct Turn<'a> {"), Some("Turn"));
    assert_eq!(type_name("enum End {"), Some("End"));
    assert_eq!(type_name("    struct Inside;"), None);
    assert_eq!(type_name("pub use turn::Turn;"), None);
}

#[test]
fn files_are_short_enough_to_have_one_job() {
    let mut faults = String::new();
    for file in all_sources() {
        let lines = file.text.lines().count();
        if lines > LINES_MAX {
            let _ = writeln!(faults, "{}: {lines} lines, at most {LINES_MAX}", file.path);
        }
    }
    assert!(faults.is_empty(), "\n{faults}");
}

#[test]
fn the_host_does_not_panic_where_input_decides() {
    let mut faults = String::new();
    for file in host_files_without_test_modules() {
        for (line, code) in code_lines(file.before_tests()) {
            if !PANICS.iter().any(|panic| code.contains(panic)) {
                continue;
            }
            let allowed = PANICS_ALLOWED
                .iter()
                .any(|(path, words, _)| file.path.ends_with(path) && code.contains(words));
            if !allowed {
                let _ = writeln!(faults, "{}:{line}: {}", file.path, code.trim());
            }
        }
    }
    assert!(faults.is_empty(), "return an error, or say in PANICS_ALLOWED why not:\n{faults}");
}

#[test]
fn allowed_panics_are_still_there() {
    let files = sources("host");
    for (path, words, _) in PANICS_ALLOWED {
        let found = files.iter().any(|f| f.path.ends_with(path) && f.text.contains(words));
        assert!(found, "PANICS_ALLOWED names {words:?} in {path}, which is gone");
    }
}

#[test]
fn only_the_clock_asks_for_the_time() {
    let mut faults = String::new();
    for file in host_files_without_test_modules() {
        if file.path.ends_with("common/src/clock.rs") {
            continue;
        }
        for (line, code) in code_lines(file.before_tests()) {
            if CLOCKS.iter().any(|clock| code.contains(clock)) {
                let _ = writeln!(faults, "{}:{line}: {}", file.path, code.trim());
            }
        }
    }
    assert!(faults.is_empty(), "use stead_common::clock:\n{faults}");
}

#[test]
fn only_one_module_uses_what_only_linux_has() {
    let mut faults = String::new();
    for file in host_files_without_test_modules() {
        if file.path.contains("common/src/os") {
            continue;
        }
        for (line, code) in code_lines(file.before_tests()) {
            if ONLY_LINUX.iter().any(|word| code.contains(word)) {
                let _ = writeln!(faults, "{}:{line}: {}", file.path, code.trim());
            }
        }
    }
    assert!(faults.is_empty(), "use stead_common::os:\n{faults}");
}

#[test]
fn bounds_are_among_the_limits_of_a_crate() {
    let mut faults = String::new();
    let mut allowed = BTreeSet::new();
    for file in host_files_without_test_modules() {
        if file.path.contains("/src/limits") {
            continue;
        }
        for (line, code) in code_lines(file.before_tests()) {
            let Some(name) = bound(code) else { continue };
            match BOUNDS_ALLOWED.iter().find(|(path, n, _)| file.path.ends_with(path) && *n == name)
            {
                Some(found) => {
                    allowed.insert(found);
                }
                None => {
                    let _ = writeln!(faults, "{}:{line}: {}", file.path, code.trim());
                }
            }
        }
    }
    assert!(faults.is_empty(), "move them to the limits.rs of their crate:\n{faults}");
    for entry in BOUNDS_ALLOWED {
        assert!(allowed.contains(entry), "BOUNDS_ALLOWED names {entry:?}, which is gone");
    }
}

/// SQLite plans by the value of a LIMIT that is nothing but a parameter, so it compiles the statement anew each
/// time that another value may have been bound. An expression is left alone.
#[test]
fn sqlite_does_not_plan_by_the_value_of_a_limit() {
    let mut faults = String::new();
    for file in sources("host/journal/src") {
        if !file.path.contains("src/sqlite") {
            continue;
        }
        for (line, code) in code_lines(&file.text) {
            let bound = code.split("LIMIT ?").skip(1);
            let mut after = bound.map(|rest| rest.trim_start_matches(|c: char| c.is_ascii_digit()));
            if after.any(|rest| !rest.starts_with(" + 0")) {
                let _ = writeln!(faults, "{}:{line}: {}", file.path, code.trim());
            }
        }
    }
    assert!(faults.is_empty(), "write LIMIT ? + 0:\n{faults}");
}

#[test]
fn nothing_is_left_for_later() {
    let mut faults = String::new();
    for file in all_sources() {
        if file.path == "xtask/tidy/tests/rules.rs" {
            continue;
        }
        if file.path.ends_with("/mod.rs") {
            let _ = writeln!(faults, "{}: name the file after its module", file.path);
        }
        for (number, line) in file.text.lines().enumerate() {
            // The SDK has a macro of its own.
            let line = line.replace("$crate::dbg!(", "").replace("crate::dbg!(", "");
            if ["TODO", "FIXME", "XXX", "HACK", "dbg!("].iter().any(|word| line.contains(word)) {
                let _ = writeln!(faults, "{}:{}: {}", file.path, number + 1, line.trim());
            }
        }
    }
    assert!(faults.is_empty(), "\n{faults}");
}

#[test]
fn bounds_are_known_by_name_and_type() {
    assert_eq!(bound("    pub(super) const ROWS_MAX: usize = 7;"), Some("ROWS_MAX"));
    assert_eq!(bound("const PATIENCE: Duration = Duration::from_secs(7);"), Some("PATIENCE"));
    assert_eq!(bound("const ROWS: usize = 7;"), None);
    assert_eq!(bound("const WHOLE_MAX: f64 = 7.0;"), None);
    assert_eq!(bound("pub const fn rows(rows_max: usize) -> u64 {"), None);
}

#[test]
fn paths_are_found_in_every_form_of_import() {
    let code = "use crate::{words::{Code, Status}, journal}; let x = crate::wasm::Engine::new();";
    let names: Vec<_> = crate_paths(code).into_iter().collect();
    assert_eq!(names, ["journal", "wasm", "words"]);
    assert!(crate_paths("stead_crate::gateway").is_empty());
}

/// The name of the type that a line declares at the top of its file.
fn type_name(code: &str) -> Option<&str> {
    let code = match code.strip_prefix("pub") {
        Some(rest) => rest.split_once(' ')?.1,
        None => code,
    };
    let rest = ["struct ", "enum ", "trait ", "union ", "type "]
        .iter()
        .find_map(|keyword| code.strip_prefix(keyword))?;
    rest.split(|c: char| !c.is_alphanumeric() && c != '_').next()
}

fn host_files_without_test_modules() -> Vec<Source> {
    without_test_modules(sources("host"))
}

/// The name of a constant that bounds something: a time, or a number that is called a maximum.
fn bound(code: &str) -> Option<&str> {
    let (name, rest) = code.split_once("const ")?.1.split_once(": ")?;
    let kind = rest.split([' ', ';']).next()?;
    let is_number = ["usize", "u64", "u32", "u16", "u8", "i64", "i32"].contains(&kind);
    let is_name = name.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_');
    (is_name && (kind == "Duration" || is_number && name.ends_with("_MAX"))).then_some(name)
}

/// `entity` for `host/runtime/src/entity/turn.rs` and `host/runtime/src/entity.rs`.
fn module_of(path: &str) -> &str {
    let inside = path.strip_prefix(RUNTIME).unwrap_or(path).trim_start_matches('/');
    inside.split(['/', '.']).next().unwrap_or_default()
}

fn layer_of(module: &str) -> Option<u32> {
    LAYERS.iter().find(|(name, _)| *name == module).map(|(_, layer)| *layer)
}

/// The modules that a line names after `crate::`, in groups too.
fn crate_paths(code: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (at, found) in code.match_indices("crate::") {
        if code[..at].ends_with(|c: char| c.is_alphanumeric() || c == '_' || c == '$') {
            continue;
        }
        let rest = &code[at + found.len()..];
        match rest.strip_prefix('{') {
            Some(group) => names.extend(group_heads(group)),
            None => names.extend(head(rest)),
        }
    }
    names
}

/// The first names of the entries of an import group.
fn group_heads(group: &str) -> Vec<String> {
    let mut heads = Vec::new();
    let mut depth = 1;
    let mut entry = String::new();
    for c in group.chars() {
        match c {
            '{' => depth += 1,
            '}' => depth -= 1,
            ',' if depth == 1 => {
                heads.extend(head(entry.trim()));
                entry.clear();
                continue;
            }
            _ => {}
        }
        if depth == 0 {
            break;
        }
        entry.push(c);
    }
    heads.extend(head(entry.trim()));
    heads
}

fn head(path: &str) -> Option<String> {
    let name: String = path.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    (!name.is_empty()).then_some(name)
}
