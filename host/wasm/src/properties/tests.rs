use super::*;
use crate::Answer;
use crate::fixtures::{Guest, command, engine, instance_limits, load, with_section};

const PYTHON: &str = "stead-sdk-python/0.2.0";
/// A NaN with a sign and a payload in each lane, of 32 and of 64 bits.
const ODD_NANS: &[u8] = &[0xff; 16];
const INPUT: &str = "(v128.load (local.get $payload))";

/// A guest that replies with the values of these expressions of vectors.
fn calculating(expressions: &[String]) -> Vec<u8> {
    let mut body = String::new();
    for (index, expression) in expressions.iter().enumerate() {
        body += &format!("(v128.store (i32.const {}) {expression})", 512 + 16 * index);
    }
    let bytes = 16 * expressions.len();
    body +=
        &format!("(call $pair (i32.const 24) (i32.const 512) (i32.const {bytes})) (i32.const 16)");
    Guest::new().with("handle", &body).component()
}

fn reply(module: Vec<u8>, payload: &'static [u8]) -> Vec<u8> {
    let component = load(&engine(), module).expect("loads");
    let mut instance = component.instantiate("t", "i", instance_limits()).expect("starts");
    let outcome = instance.handle(&command(payload)).expect("answers").expect("accepts");
    let Answer::Reply(reply) = outcome.answer else { panic!("a reply is expected") };
    reply.to_vec()
}

#[test]
fn properties_are_read_as_they_were_written() {
    let plain = Guest::new().component();
    assert_eq!(ModuleProperties::declared(&plain), Ok(None));
    for bits in 0..32 {
        let properties = ModuleProperties {
            has_state_checks: bits & 1 != 0,
            has_guard_regions: bits & 2 != 0,
            computes: bits & 4 != 0,
            has_event_times: bits & 8 != 0,
            has_event_clock: bits & 16 != 0,
        };
        let mut module = plain.clone();
        properties.append_to(&mut module);
        assert_eq!(ModuleProperties::declared(&module), Ok(Some(properties)));
    }
}

#[test]
fn only_a_module_without_a_declaration_is_judged_by_its_sdk() {
    let engine = engine();
    for (sdk, words, has_checks, has_guards) in [
        (PYTHON, None, true, true),
        (PYTHON, Some(""), false, false),
        ("mine/1", None, false, false),
        ("mine/1", Some(STATE_CHECKS), true, false),
        ("mine/1", Some(GUARD_REGIONS), false, true),
        ("mine/1", Some(COMPUTE), false, true),
    ] {
        let mut module = with_section(Guest::new().component(), sdk::SECTION, sdk);
        if let Some(words) = words {
            module = with_section(module, SECTION, words);
        }
        let component = load(&engine, module).expect("loads");
        assert_eq!(component.has_state_checks(sdk), has_checks, "{sdk} {words:?}");
        let (store, _) = component.entity(instance_limits(), "t").expect("starts");
        assert_eq!(store.engine().get_memory_guard_size() > 0, has_guards, "{sdk} {words:?}");
    }
}

#[test]
fn an_unknown_word_is_refused() {
    let module = with_section(Guest::new().component(), SECTION, "guard-regions state-check");
    let refusal = load(&engine(), module).err().expect("refused").to_string();
    assert!(refusal.contains("has the word `state-check`"), "{refusal}");
}

#[test]
fn nans_in_vectors_are_canonical() {
    let narrow = 0x7fc0_0000_u32.to_le_bytes().repeat(4);
    let wide = 0x7ff8_0000_0000_0000_u64.to_le_bytes().repeat(2);
    let mut cases = vec![
        (format!("(f64x2.promote_low_f32x4 {INPUT})"), wide.clone()),
        (format!("(f32x4.demote_f64x2_zero {INPUT})"), [&narrow[..8], &[0; 8][..]].concat()),
    ];
    for (shape, canonical) in [("f32x4", narrow), ("f64x2", wide)] {
        for unary in ["sqrt", "ceil", "floor", "trunc", "nearest"] {
            cases.push((format!("({shape}.{unary} {INPUT})"), canonical.clone()));
        }
        for binary in ["add", "sub", "mul", "div", "min", "max"] {
            cases.push((format!("({shape}.{binary} {INPUT} {INPUT})"), canonical.clone()));
        }
    }
    let (expressions, expected): (Vec<_>, Vec<_>) = cases.into_iter().unzip();
    assert_eq!(reply(calculating(&expressions), ODD_NANS), expected.concat());
}

#[test]
fn a_module_that_computes_keeps_the_nans_of_the_processor() {
    let module = calculating(&[format!("(f32x4.add {INPUT} {INPUT})")]);
    assert_eq!(reply(with_section(module, SECTION, COMPUTE), ODD_NANS), ODD_NANS);
}

#[test]
fn only_a_module_that_computes_has_relaxed_instructions() {
    let twos = "(v128.const f32x4 2 2 2 2)";
    let module = calculating(&[format!("(f32x4.relaxed_madd {twos} {twos} {twos})")]);
    let refusal = load(&engine(), module.clone()).err().expect("refused").to_string();
    assert!(refusal.contains("relaxed") && refusal.contains("compute = true"), "{refusal}");
    assert_eq!(reply(with_section(module, SECTION, COMPUTE), b""), 6_f32.to_le_bytes().repeat(4));
}

#[test]
fn each_instance_of_a_module_with_state_checks_starts_with_its_own_random_numbers() {
    let import =
        r#"(import "wasi:random/random@0.2.3" "get-random-u64" (func $random (result i64)))"#;
    let start = r#"(func (export "_initialize") (i64.store (i32.const 512) (call $random)))"#;
    let handle = "(call $pair (i32.const 24) (i32.const 512) (i32.const 8)) (i32.const 16)";
    let guest = Guest::new().with_wasi().with_imports(import).with_items(start);
    let plain = guest.with("handle", handle).component();
    let checked = with_section(plain.clone(), SECTION, STATE_CHECKS);
    assert_eq!(reply(plain.clone(), b""), reply(plain, b""));
    assert_ne!(reply(checked.clone(), b""), reply(checked, b""));
}
