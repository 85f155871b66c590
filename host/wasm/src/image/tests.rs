use crate::limits::MIB;

use super::split::{split, split_interpreter};
use super::*;
use crate::fixtures::{Guest, command, engine, instance_limits, load, with_section};
use crate::{Component, Engine, EngineConfig, Failure, Instance, InstanceLimits, ModuleError};

const START: usize = MIB;
const BYTES: usize = 5 * MIB;

fn data(address: usize) -> String {
    format!(r#"(data (i32.const {address}) "{}")"#, "m".repeat(BYTES))
}

/// It has 7 MiB of memory.
fn with_image(handle: &str) -> Guest {
    let handle = format!("{handle} (i32.const 16)");
    Guest::new().with("memory", "112").with("handle", &handle).with_items(&data(START))
}

fn start(component: &Component, memory_bytes_max: usize) -> Instance {
    let deadline = std::time::Duration::from_secs(60);
    let limits = InstanceLimits { memory_bytes_max, deadline };
    component.instantiate("test.v1.Counter", "one", limits).expect("starts")
}

/// Traps unless the byte is there.
fn expect(address: usize, byte: u8) -> String {
    format!(
        "(if (i32.ne (i32.load8_u (i32.const {address})) (i32.const {byte})) (then unreachable))"
    )
}

fn fill(bytes: usize) -> String {
    format!("(memory.fill (i32.const {START}) (i32.const 1) (i32.const {bytes}))")
}

#[test]
fn each_instance_begins_with_the_data_and_keeps_its_writes_when_it_grows() {
    let steps = [
        expect(START - 1, 0),
        expect(START, b'm'),
        expect(START + BYTES - 1, b'm'),
        expect(START + BYTES, 0),
        fill(1),
        "(drop (memory.grow (i32.const 900)))".into(),
        expect(START, 1),
        expect(START + 1, b'm'),
        expect(1012 * WASM_PAGE_BYTES - 1, 0),
    ];
    let component = with_image(&steps.concat()).load(&engine());
    for _ in 0..2 {
        let mut instance = start(&component, instance_limits().memory_bytes_max);
        instance.handle(&command(b"")).expect("answers").expect("accepts");
    }
}

#[test]
fn pages_that_are_only_read_do_not_count() {
    let read = format!(
        "(local.set $i (i32.const {}))
        (loop $next (drop (i32.load (local.get $i)))
          (br_if $next (local.tee $i (i32.sub (local.get $i) (i32.const 1024)))))",
        START + BYTES
    );
    let mut instance = start(&with_image(&read).load(&engine()), 2 * MIB);
    for _ in 0..100 {
        instance.handle(&command(b"")).expect("answers").expect("accepts");
    }
    assert!(instance.resident_bytes() < MIB, "{}", instance.resident_bytes());
}

#[test]
fn pages_that_are_written_count_and_have_the_limit_of_the_instance() {
    let component = with_image(&fill(4 * MIB)).load(&engine());
    let mut roomy = start(&component, 8 * MIB);
    let is_counted = (0..10_000).any(|_| {
        roomy.handle(&command(b"")).expect("answers").expect("accepts");
        roomy.resident_bytes() > 4 * MIB && roomy.memory_bytes() > 5 * MIB
    });
    assert!(is_counted);
    let mut tight = start(&component, 3 * MIB);
    let failure = (0..10_000).find_map(|_| tight.handle(&command(b"")).err());
    assert_eq!(failure, Some(Failure::Memory { max_bytes: 3 * MIB }));
}

#[test]
fn data_stays_in_the_module_unless_an_image_would_be_the_same() {
    let is_split = |modules: String| {
        split(&wat::parse_str(format!("(component {modules})")).expect("parses")).is_some()
    };
    let module = |items: String| format!("(core module (memory 112) {items})");
    let large = module(data(START));
    assert!(is_split(format!("(core module (memory 1)) {large}")));
    assert!(!is_split(format!("(component (core module (memory 112))) {large}")));
    assert!(!is_split(format!("(core module (memory 0)) {large}")));
    assert!(!is_split(module(data(3 * MIB))), "it ends beyond the memory");
    assert!(!is_split(module(data(START) + r#"(data (i32.const 2000000) "over")"#)));
    assert!(!is_split(module(data(START) + r#"(data "passive")"#)));
    assert!(is_split(module(data(START) + r#"(data (i32.const 0) "before")"#)));
    assert!(!is_split(format!("(core module (memory 4000) {})", data(200 * MIB))), "mostly gaps");
}

#[test]
fn code_may_still_name_the_segments() {
    let mut instance = with_image("(data.drop 1)").instance();
    instance.handle(&command(b"")).expect("answers").expect("accepts");
}

#[test]
fn a_module_that_is_cut_short_is_refused() {
    let mut module = with_image("").component();
    module.truncate(3 * BYTES / 4 + MIB);
    assert!(matches!(load(&engine(), module), Err(ModuleError::Invalid { .. })));
}

#[test]
fn only_an_image_may_exceed_the_limit_of_code() {
    let mut module = Guest::new().component();
    // A custom section of 32 MiB without a name.
    module.extend([0, 0x80, 0x80, 0x80, 0x10]);
    module.resize(module.len() + 32 * MIB, 0);
    let refused = load(&engine(), module).err().expect("refused").to_string();
    assert!(refused.contains("code") && refused.contains("32 MiB"), "{refused}");
}

/// An interpreter whose program is this text at [`START`]. It traps unless the text's first byte is the number of its pages.
fn interpreter(pages: u8, text: &str) -> Vec<u8> {
    let handle = format!(
        "(if (i32.ne (i32.load8_u (i32.const {START})) (memory.size)) (then unreachable)) (i32.const 16)"
    );
    let program = format!(r#"(data (i32.const {START}) "{text}")"#);
    let guest = Guest::new().with("memory", &pages.to_string()).with("handle", &handle);
    let module = as_typescript(guest.with_items(&program).component());
    with_section(module, "stead:comments", &pages.to_string())
}

fn as_typescript(module: Vec<u8>) -> Vec<u8> {
    with_section(module, "stead:sdk", "stead-sdk-typescript/0.2.0")
}

/// An engine that has this module in its cache, and can start neither a validator nor a compiler.
fn engine_after(module: Vec<u8>, dir: &Path) -> Engine {
    let config = EngineConfig { cache_dir: Some(dir.into()), compiler: None, instances_max: 10 };
    load(&Engine::new(config.clone()).expect("an engine"), module).expect("loads");
    let compiler = Some(dir.join("missing"));
    Engine::new(EngineConfig { compiler, ..config }).expect("an engine")
}

fn runs(component: &Component) -> bool {
    start(component, 16 * MIB).handle(&command(b"")).is_ok()
}

#[test]
fn another_program_of_an_interpreter_needs_no_compiler_and_has_its_own_memory() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = engine_after(interpreter(b'A', "A"), dir.path());
    let larger = load(&engine, interpreter(b'B', "B and more")).expect("loads");
    let shared = load(&engine, interpreter(b'p', &"p".repeat(BYTES))).expect("loads");
    // Code that is in use is not read again.
    dir.close().expect("removes the cache");
    let wrong = load(&engine, interpreter(b'A', "B")).expect("loads");
    assert_eq!([&larger, &shared, &wrong].map(runs), [true, true, false]);

    let other_code = load(&engine, as_typescript(Guest::new().component()));
    assert!(matches!(other_code, Err(ModuleError::NoCompiler { .. })));
}

#[test]
fn data_with_many_segments_does_not_reach_the_compiler() {
    let scattered = |letter: char| {
        // The gaps grow, so only the first segments are joined.
        let mut segments = String::new();
        let mut checks = String::new();
        for number in 1..200 {
            let address = START + number * number;
            segments += &format!(r#"(data (i32.const {address}) "{letter}")"#);
            checks += &expect(address, b'a');
            checks += &expect(address + 1, 0);
        }
        let guest = Guest::new().with("memory", "20").with_items(&segments);
        guest.with("handle", &format!("{checks} (i32.const 16)")).component()
    };
    let dir = tempfile::tempdir().expect("a directory");
    let engine = engine_after(scattered('b'), dir.path());
    assert!(runs(&load(&engine, scattered('a')).expect("loads")));
    assert!(!runs(&load(&engine, scattered('b')).expect("loads")));
}

#[test]
fn the_whole_memory_of_an_interpreter_counts() {
    let component = load(&engine(), interpreter(b'A', "A")).expect("loads");
    assert!(start(&component, 16 * MIB).memory_bytes() >= usize::from(b'A') * WASM_PAGE_BYTES);
    let limits = InstanceLimits { memory_bytes_max: 2 * MIB, ..instance_limits() };
    let refused = component.instantiate("test.v1.Counter", "one", limits).err();
    assert_eq!(refused, Some(Failure::Memory { max_bytes: 2 * MIB }));
}

#[test]
fn programs_that_share_their_code_keep_their_own_unused_imports() {
    let program = |unused: &str| {
        with_section(as_typescript(Guest::acting().component()), "stead:unused", unused)
    };
    let calls = "stead:function/calls@0.1.0 stead:function/tasks@0.1.0 stead:function/http@0.1.0";
    let dir = tempfile::tempdir().expect("a directory");
    let engine = engine_after(program(calls), dir.path());
    let may_wait = |unused: &str| {
        let component = load(&engine, program(unused)).expect("loads");
        component.action().expect("an action").2
    };
    assert_eq!(["", calls].map(may_wait), [true, false]);
}

#[test]
fn the_declared_size_of_an_interpreter_is_unique_and_satisfies_its_libraries() {
    let declared_pages = |memory: &str, library: &str| {
        let own = format!(r#"(core module (memory {memory}) (data (i32.const 0) "a"))"#);
        let component = wat::parse_str(format!("(component {own} (core module {library}))"));
        let component = component.expect("parses");
        split_interpreter(&component, &[]).map(|(_, data)| data.declared_bytes / WASM_PAGE_BYTES)
    };
    assert_eq!(declared_pages("50", "(memory 50)"), Some(16));
    assert_eq!(declared_pages("50", "(memory 16)"), Some(17));
    assert_eq!(declared_pages("50", r#"(import "env" "memory" (memory 30))"#), Some(30));
    assert_eq!(declared_pages("50 60", ""), Some(50));
    assert_eq!(declared_pages("65537", ""), Some(65_537));
    assert_eq!(declared_pages("3", ""), Some(3));
    assert_eq!(declared_pages("3", "(memory 3)"), None);
    assert_eq!(declared_pages("50", "(memory 0)"), None);
}
