//! Live methods: an entity answers a method whose response streams now, and again after each change, with
//! the unary method of the same service that has the same request and response.

use prost_reflect::MethodDescriptor;

use crate::descriptor;
use crate::function_kind::Kind;

/// Whether a method with a streamed response has a handler of its own. In Cloudstate it always has, so a replicated
/// entity needs the option only if the method could be a live one.
pub fn is_streamed_command(method: &MethodDescriptor, kind: Option<Kind>) -> bool {
    let may_be = kind == Some(Kind::Replicated) && method.is_server_streaming();
    // To the SDKs, a method with the option looks like a unary one.
    let looks_live = || {
        method.parent_service().methods().any(|other| {
            let looks_unary =
                !other.is_server_streaming() || descriptor::is_streamed_command(&other);
            looks_unary && other.input() == method.input() && other.output() == method.output()
        })
    };
    descriptor::is_streamed_command(method) || may_be && !looks_live()
}

/// The method that answers a live one. Of several, the one that is declared
/// `NO_SIDE_EFFECTS`, or else the one that is called `Get..` as the live one is called `Watch..`.
///
/// # Errors
///
/// A sentence for the author of the service.
pub fn answered_by(live: &MethodDescriptor) -> Result<MethodDescriptor, String> {
    let found = unary_matches(live);
    let only = |wanted: &dyn Fn(&MethodDescriptor) -> bool| {
        let mut wanted = found.iter().filter(|method| wanted(method));
        wanted.next().filter(|_| wanted.next().is_none()).cloned()
    };
    let subject = after_first_word(live.name());
    let answers = only(&|_| true)
        .or_else(|| only(&descriptor::has_no_side_effects))
        .or_else(|| only(&|method| method.name().strip_prefix("Get") == Some(subject)));
    answers.ok_or_else(|| {
        let (input, output) = (live.input(), live.output());
        match &found[..] {
            [] => format!(
                "its answer streams, so the host answers it by a unary method with the same request and \
                 response; add one: rpc Get{subject}({}) returns ({})",
                input.name(),
                output.name()
            ),
            several => {
                let names: Vec<_> = several.iter().map(MethodDescriptor::name).collect();
                format!(
                    "its answer streams, and {} have the same request and response; mark the one that \
                     answers it with option idempotency_level = NO_SIDE_EFFECTS",
                    names.join(" and ")
                )
            }
        }
    })
}

fn unary_matches(live: &MethodDescriptor) -> Vec<MethodDescriptor> {
    live.parent_service()
        .methods()
        .filter(|method| !method.is_client_streaming() && !method.is_server_streaming())
        .filter(|method| method.input() == live.input() && method.output() == live.output())
        .collect()
}

/// `WatchCart` is about `Cart`.
fn after_first_word(name: &str) -> &str {
    let word = name.char_indices().skip(1).find(|(_, letter)| letter.is_ascii_uppercase());
    word.map_or("", |(at, _)| &name[at..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::compile;

    fn answers(methods: &str) -> Result<String, String> {
        let source = format!(
            r#"syntax = "proto3"; package t;
               message Key {{ string id = 1; }} message Cart {{}} message Other {{}}
               service S {{ rpc WatchCart(Key) returns (stream Cart); {methods} }}"#
        );
        let files = compile(Box::leak(source.into_boxed_str()));
        let pool = descriptor::read(&files).expect("can be read");
        let service = pool.get_service_by_name("t.S").expect("is declared");
        let live = service.methods().next().expect("has methods");
        answered_by(&live).map(|method| method.name().to_owned())
    }

    #[test]
    fn the_method_with_the_same_types_answers() {
        assert_eq!(answers("rpc Look(Key) returns (Cart);"), Ok("Look".into()));
        let other = "rpc Look(Key) returns (Cart); rpc Clear(Key) returns (Other);";
        assert_eq!(answers(other), Ok("Look".into()));
    }

    #[test]
    fn of_several_the_one_that_reads_answers() {
        let clear = "rpc ClearCart(Key) returns (Cart);";
        assert_eq!(
            answers(&format!("{clear} rpc GetCart(Key) returns (Cart);")),
            Ok("GetCart".into())
        );
        let look = "rpc Look(Key) returns (Cart) { option idempotency_level = NO_SIDE_EFFECTS; }";
        assert_eq!(answers(&format!("{clear} {look}")), Ok("Look".into()));
        let fault = answers(&format!("{clear} rpc Look(Key) returns (Cart);")).expect_err("which?");
        assert!(fault.contains("ClearCart and Look"), "{fault}");
        let fault = answers("rpc Look(Key) returns (Other);").expect_err("none");
        assert!(fault.contains("rpc GetCart(Key) returns (Cart)"), "{fault}");
    }
}
