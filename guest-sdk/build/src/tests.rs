use protox::prost_reflect::DescriptorPool;
use tempfile::TempDir;

use super::*;

const CART: &str = r#"
    syntax = "proto3";
    package shop;
    import "google/api/annotations.proto";
    import "google/protobuf/empty.proto";
    import "stead/options.proto";

    message Add { string cart = 1 [(stead.entity_key) = true]; }

    service Carts {
      rpc AddItem(Add) returns (google.protobuf.Empty) {
        option (google.api.http) = {post: "/carts/{cart}"};
      }
    }
"#;

/// Compiles one file in a folder of its own.
fn compiled(source: &str, messages_only: bool) -> (TempDir, Result<(), Error>) {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("cart.proto"), source).unwrap();
    let mut config = Config::new();
    config.file("cart.proto").include(folder.path()).out_dir(folder.path());
    if messages_only {
        config.messages_only();
    }
    let result = config.compile();
    (folder, result)
}

fn failure(source: &str) -> String {
    compiled(source, false).1.unwrap_err().to_string()
}

#[test]
fn a_connection_names_the_fields_of_its_key_its_rule_and_its_limit() {
    let source = r#"syntax = "proto3"; package chat; import "stead/options.proto";
        message Seat { string room = 1 [(stead.entity_key) = true]; string user = 2; }
        message Input { Input quoted = 1; Seat seat = 3; string team = 4; }
        service Rooms {
          option (stead.service_allow) = {claims: {name: "sub", equals_field: "seat.user"}};
          rpc Join(stream Input) returns (stream Input) { option (stead.limit) = {rate: "5/s", by: "team"}; }
        }"#;
    let (folder, result) = compiled(source, false);
    result.unwrap();
    let code = fs::read_to_string(folder.path().join("chat.rs")).unwrap();
    assert!(code.contains(".with_lasting_fields(&[&[3, 1]], &[&[3, 2], &[4]])"), "{code}");
}

#[test]
fn the_options_survive_in_the_descriptors() {
    let (folder, result) = compiled(CART, false);
    result.unwrap();
    let bytes = fs::read(folder.path().join("cart.bin")).unwrap();
    let pool = DescriptorPool::decode(&*bytes).unwrap();

    let key = pool.get_extension_by_name("stead.entity_key").unwrap();
    let field = pool.get_message_by_name("shop.Add").unwrap().get_field_by_name("cart").unwrap();
    assert_eq!(field.options().get_extension(&key).as_bool(), Some(true));

    let http = pool.get_extension_by_name("google.api.http").unwrap();
    let method = pool.get_service_by_name("shop.Carts").unwrap().methods().next().unwrap();
    let rule = method.options().get_extension(&http).into_owned();
    let post = rule.as_message().unwrap().get_field_by_name("post").unwrap().into_owned();
    assert_eq!(post.as_str(), Some("/carts/{cart}"));
}

#[test]
fn the_comments_are_apart_from_the_descriptors() {
    let source = CART.replace("message Add", "// Puts a thing into the cart.\n message Add");
    let (folder, result) = compiled(&source, false);
    result.unwrap();
    let has = |file: &str, text: &[u8]| {
        let bytes = fs::read(folder.path().join(file)).unwrap();
        bytes.windows(text.len()).any(|part| part == text)
    };
    assert!(!has("cart.bin", b"Puts a thing"));
    assert!(has("cart.comments", b"Puts a thing") && has("cart.comments", b"stead/options.proto"));
    assert!(!has("cart.comments", b"google/protobuf/"));
    let code = fs::read_to_string(folder.path().join("shop.rs")).unwrap();
    assert_eq!(code.matches("stead:comments").count(), 1, "{code}");

    let section = comment_section(&describe(folder.path()).unwrap());
    let comments = fs::read(folder.path().join("cart.comments")).unwrap();
    assert!(section.starts_with(&[0]) && section.ends_with(&comments));
    assert_eq!(comment_section(b""), b"");
}

#[test]
fn a_deletion_is_the_type_of_the_sdk() {
    let (folder, result) = compiled(
        "syntax = 'proto3'; package shop; import 'stead/deleted.proto';
         message Gone { stead.Deleted.Reason reason = 1; }
         service Mailing { rpc Forget(stead.Deleted) returns (Gone); }",
        false,
    );
    result.unwrap();
    let code = fs::read_to_string(folder.path().join("shop.rs")).unwrap();
    assert!(code.contains(": ::stead_sdk::Deletion"), "{code}");
    assert!(code.contains(r#""::stead_sdk::DeletionReason""#), "{code}");
}

#[test]
fn a_service_becomes_a_trait_with_empty_as_unit() {
    let (folder, result) = compiled(CART, false);
    result.unwrap();
    let code = fs::read_to_string(folder.path().join("shop.rs")).unwrap();
    assert!(code.contains("pub trait Carts: ::core::marker::Sized + 'static"), "{code}");
    assert!(code.contains("command: Add) -> ::stead_sdk::Outcome<Self, ()>;"), "{code}");
}

#[test]
fn messages_alone_need_only_prost() {
    let (folder, result) = compiled(CART, true);
    result.unwrap();
    let code = fs::read_to_string(folder.path().join("shop.rs")).unwrap();
    assert!(!code.contains("stead_sdk"), "{code}");
}

#[test]
fn a_fault_is_told_with_file_and_line() {
    let error = failure("syntax = \"proto3\";\nmessage Add {\n  strnig cart = 1;\n}\n");
    assert!(error.contains("cart.proto:3"), "{error}");
    assert!(error.contains("strnig"), "{error}");
}

#[test]
fn a_missing_import_is_named() {
    let error = failure("syntax = \"proto3\";\nimport \"shop/other.proto\";\n");
    assert!(error.contains("shop/other.proto"), "{error}");
}

fn code(source: &str) -> String {
    let (folder, result) = compiled(source, false);
    result.unwrap();
    fs::read_to_string(folder.path().join("shop.rs")).unwrap()
}

#[test]
fn a_streaming_method_takes_and_gives_streams() {
    let code = code(
        &CART
            .replace("AddItem(Add)", "AddItem(stream Add)")
            .replace("(google.protobuf.Empty)", "(stream Add)"),
    );
    let wanted = "requests: ::stead_sdk::Requests<Add>, responses: ::stead_sdk::Responses<Add>) \
                  -> ::core::result::Result<(), ::stead_sdk::Rejection>;";
    assert!(code.contains(wanted), "{code}");
    assert!(!code.contains("::stead_sdk::Call<Add>"), "only a test can call what streams: {code}");
    assert!(code.contains("::stead_sdk::testing::StreamedCall<Add>"), "{code}");
}

#[test]
fn every_unary_method_has_a_typed_call() {
    let code = code(CART);
    assert!(code.contains("pub struct CartsClient;"), "{code}");
    assert!(code.contains("pub fn add_item(request: Add) -> ::stead_sdk::Call<()>"), "{code}");
}

#[test]
fn messages_with_maps_do_not_need_the_crate_prost() {
    let code = code(
        "syntax = \"proto3\"; package shop;
         message A { message B { map<string, B> bs = 1; oneof o { bool x = 2; } } }
         message C { oneof o { bool x = 1; } }",
    );
    assert_eq!(code.matches("#[derive(Debug)]").count(), 3, "A, B and its oneof: {code}");
    assert_eq!(code.matches("skip_debug").count(), 3, "{code}");
}

const ORDERS: &str = r#"
    syntax = "proto3";
    package shop;
    import "google/protobuf/empty.proto";
    import "stead/options.proto";
    import "stead/workflow/v1/workflow.proto";

    message Order { string id = 1 [(stead.entity_key) = true]; }
    message Progress { bool shipped = 1; }

    service Orders {
      rpc Place(Order) returns (stead.workflow.v1.Status);
      rpc Cancel(Order) returns (google.protobuf.Empty) {
        option (stead.workflow_role) = SIGNAL;
      }
      rpc Get(Order) returns (stead.workflow.v1.Status) { option (stead.workflow_role) = QUERY; }
      rpc Follow(Order) returns (Progress) { option (stead.workflow_role) = QUERY; }
    }
"#;

#[test]
fn names_of_the_proto_are_not_generated_twice() {
    let code = code(
        r#"
        syntax = "proto3";
        package shop;
        message Key { string id = 1; }
        service Counter { rpc Get(Key) returns (Key); }
        service CounterRows { rpc Get(Key) returns (Key); }
        message CounterClient {}
        "#,
    );
    for once in ["pub fn CounterRows<", "pub fn CounterRows_()", "pub struct CounterClient_;"] {
        assert_eq!(code.matches(once).count(), 1, "{once}: {code}");
    }
    assert!(!code.contains("pub fn CounterRows()"), "{code}");
}

#[test]
fn a_service_with_roles_is_a_workflow_that_its_first_method_starts() {
    let code = code(ORDERS);
    assert!(code.contains("pub trait Orders: ::stead_sdk::Workflow<Input = Order>"), "{code}");
    assert!(code.contains(r#"method: "Place""#), "{code}");
    assert!(
        code.contains("answer: ::stead_sdk::workflow::service::MethodAnswer::Status"),
        "{code}"
    );
    let wanted = "fn follow(progress: &::stead_sdk::workflow::Progress<Self::Output>";
    assert!(code.contains(wanted), "{code}");
    assert!(!code.contains("fn get(progress"), "a status needs no code: {code}");
}

#[test]
fn a_workflow_that_cannot_be_is_refused_with_the_name_of_the_method() {
    let signal = "option (stead.workflow_role) = SIGNAL;";
    let without = failure(&ORDERS.replace(signal, ""));
    assert!(without.contains("shop.Orders.Cancel: a method of a workflow needs a"), "{without}");
    let twice = failure(&ORDERS.replace("SIGNAL", "START").replace("Place", "Put"));
    assert!(twice.contains("shop.Orders.Put"), "{twice}");
    let answer = failure(&ORDERS.replace(
        "Cancel(Order) returns (google.protobuf.Empty)",
        "Cancel(Order) returns (Progress)",
    ));
    assert!(answer.contains("shop.Orders.Cancel: what starts, signals or cancels"), "{answer}");
    let streams = failure(&ORDERS.replace("Get(Order)", "Get(stream Order)"));
    assert!(streams.contains("shop.Orders.Get: its request streams"), "{streams}");
}

#[test]
fn a_folder_is_described_with_what_it_imports() {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("shop")).unwrap();
    fs::write(folder.path().join("shop/cart.proto"), CART).unwrap();
    fs::write(folder.path().join("notes.txt"), "").unwrap();
    fs::write(folder.path().join("shop/._cart.proto"), b"\0\x05\x16\x07").unwrap();
    let described = describe(folder.path()).unwrap();
    let pool = DescriptorPool::decode(&*described).unwrap();
    let names: Vec<_> = pool.files().map(|file| file.name().to_owned()).collect();
    for wanted in ["shop/cart.proto", "stead/options.proto", "google/api/http.proto"] {
        assert!(names.iter().any(|name| name == wanted), "{names:?}");
    }
    assert!(pool.get_extension_by_name("stead.entity_key").is_some());
}

#[test]
fn a_folder_without_a_proto_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let failure = describe(folder.path()).unwrap_err().to_string();
    assert_eq!(failure, format!("there is no .proto file in {}", folder.path().display()));
}

#[test]
fn files_and_their_imports_give_the_same_descriptors_however_they_are_saved() {
    let described = |saved: &dyn Fn(&str) -> Vec<u8>| {
        let folder = tempfile::tempdir().unwrap();
        let cart = "syntax = \"proto3\";\nimport \"item.txt\";\n// Zoë's.\nmessage Cart { Item item = 1; }\n";
        fs::write(folder.path().join("cart.proto"), saved(cart)).unwrap();
        let item = "// An import only.\nsyntax = \"proto3\";\nmessage Item {}\n";
        fs::write(folder.path().join("item.txt"), saved(item)).unwrap();
        describe(folder.path()).map_err(|error| error.to_string())
    };
    let clean = described(&|text| text.into()).unwrap();
    let windows = |text: &str| format!("\u{feff}{}", text.trim_end().replace('\n', "\r\n"));
    assert_eq!(described(&|text| windows(text).into()).unwrap(), clean);
    let utf16 = |text: &str| windows(text).encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(described(&utf16).unwrap(), clean);
    let latin_1 = |text: &str| text.chars().map(|c| c as u8).collect();
    assert_eq!(described(&latin_1).unwrap(), clean);
    let in_a_string =
        |text: &str| latin_1(&text.replace("// Zoë's.", "option java_package = '//ë';"));
    let error = described(&in_a_string).unwrap_err();
    assert!(error.contains("cart.proto cannot be read: line 3 is not UTF-8"), "{error}");
}

fn pool(source: &str) -> DescriptorPool {
    let (folder, result) = compiled(source, false);
    result.unwrap();
    DescriptorPool::decode(&*fs::read(folder.path().join("cart.bin")).unwrap()).unwrap()
}

#[test]
fn every_bundled_file_can_be_imported() {
    let imports: String =
        bundled::FILES.iter().map(|(name, _)| format!("import {name:?};")).collect();
    let pool = pool(&format!(
        "syntax = 'proto3'; {imports}
         message A {{ google.type.Money price = 1 [(google.api.field_behavior) = REQUIRED]; }}"
    ));
    assert!(pool.get_message_by_name("google.rpc.Status").is_some());
}

#[test]
fn the_features_of_an_edition_keep_their_meaning() {
    let source = r#"edition = "2023";
        import "stead/options.proto";
        message A {
          message B { int32 n = 1 [features.field_presence = IMPLICIT]; }
          string id = 1 [(stead.entity_key) = true];
          int32 plain = 2 [features = { field_presence: IMPLICIT }];
          repeated int32 packed = 3;
          repeated int32 expanded = 4 [features.repeated_field_encoding = EXPANDED];
          map<string, B> bs = 5;
          oneof way { string mail = 6; }
          .A.B b = 7;
          reserved old, older;
        }"#;
    let field = |source: &str, name| {
        pool(source).get_message_by_name("A").unwrap().get_field_by_name(name).unwrap()
    };
    assert!(field(source, "id").supports_presence() && !field(source, "plain").supports_presence());
    assert!(field(source, "packed").is_packed() && !field(source, "expanded").is_packed());
    let implicit =
        source.replace("message A", "option features.field_presence = IMPLICIT; message A");
    assert!(!field(&implicit, "id").supports_presence());
    let with_default = "edition = '2024'; export message A { int32 n = 1 [default = 5]; }";
    assert_eq!(field(with_default, "n").default_value().as_i32(), Some(5));
    let error = failure(&source.replace("string id", "strnig id"));
    assert!(error.contains("cart.proto:5") && error.contains("strnig"), "{error}");
    assert!(failure("edition = '2099';").contains("use 2023 or 2024"));
}

#[test]
fn an_edition_is_read_as_its_imports_require() {
    let folder = tempfile::tempdir().unwrap();
    for (name, source) in [
        (
            "base",
            "enum Colour { RED = 0; }
             message Base { double low = 1 [default = -inf]; extensions 100 to 200; }",
        ),
        ("car", "import 'base.proto'; enum Make { ANY = 0; } message Car { repeated Colour all = 1; }"),
        ("fleet", "import 'car.proto'; message Fleet { Make make = 1; }"),
        ("more", "import 'base.proto'; extend Base { int32 more = 100; }"),
        (
            "plain",
            "option features.message_encoding = DELIMITED; enum Size { S = 0; }
             message Plain { repeated Size all = 1 [features.repeated_field_encoding = EXPANDED]; }",
        ),
    ] {
        let source = format!("edition = '2023'; {source}");
        fs::write(folder.path().join(format!("{name}.proto")), source).unwrap();
    }
    let pool = DescriptorPool::decode(&*describe(folder.path()).unwrap()).unwrap();
    let proto3 = pool.files().filter(|file| file.file_descriptor_proto().syntax() == "proto3");
    assert_eq!(proto3.map(|file| file.name().to_owned()).collect::<Vec<_>>(), ["plain.proto"]);
    let first = |message| pool.get_message_by_name(message).unwrap().get_field(1).unwrap();
    assert!(first("Car").is_packed() && !first("Plain").is_packed());
    assert_eq!(first("Base").default_value().as_f64(), Some(f64::NEG_INFINITY));
    let delimited =
        "edition = '2023'; message A { A a = 1 [features.message_encoding = DELIMITED]; }";
    assert!(failure(delimited).contains("a is DELIMITED"));
}

#[test]
fn options_without_effect_are_named() {
    let found = warnings::warnings(&pool(
        "syntax = 'proto3'; import 'cloudstate/eventing.proto'; import 'stead/options.proto';
         import 'google/api/annotations.proto'; import 'stead/stream/v1/stream.proto';
         message A { string id = 1 [(stead.entity_key) = true]; }
         service S {
           rpc Sell(A) returns (A) { option (cloudstate.eventing).out = { topic: 'sold' }; }
           rpc Edit(A) returns (A) { option (stead.document) = 'body'; }
           rpc Read(A) returns (stead.stream.v1.Stream) {
             option (google.api.http) = { get: '/a/{id=**}', additional_bindings: { get: '/all' } }; }
           rpc Good(A) returns (A) { option (stead.document) = 'body'; option (google.api.http).post = '/{id}'; }
         }",
    ));
    assert!(found[0].starts_with("S.Sell: (cloudstate.eventing).out publishes nothing"));
    assert!(found[1].starts_with("S.Edit: editors cannot connect"), "{found:?}");
    assert!(found[2].starts_with("S.Read: no stream can be read at /all,"), "{found:?}");
    assert_eq!(found.len(), 3, "{found:?}");
}

#[test]
fn a_consumer_whose_events_go_to_another_method_is_named() {
    let found = warnings::warnings(&pool(
        "syntax = 'proto3'; import 'cloudstate/eventing.proto'; message E {}
         service S {
           rpc Mail(E) returns (E) { option (cloudstate.eventing).in.event_log = 'j'; }
           rpc Count(E) returns (E) { option (cloudstate.eventing).in.event_log = 'j'; }
           rpc Apart(E) returns (E) { option (cloudstate.eventing).in = {event_log: 'j', consumer_group: 'g'}; }
         }",
    ));
    assert!(found[0].starts_with("S.Count: it is never called for an event, because Mail"));
    assert_eq!(found.len(), 1, "{found:?}");
}

#[test]
fn the_exported_kind_decides_about_the_handler_of_a_stream() {
    let pool = pool(
        "syntax = 'proto3'; import 'cloudstate/legacy_entity_key.proto';
         message A { string id = 1 [(cloudstate.legacy_entity_key) = true]; } message B {}
         service Rooms {
           rpc Get(A) returns (A);
           rpc Watch(A) returns (stream A);
           rpc WatchAll(A) returns (stream A);
           rpc Join(A) returns (stream B);
         }",
    );
    for (line, commands, cure) in [
        ("replicated Room: api::Rooms, journal = J", 1, Some("streamed_command")),
        ("value Room<A, B>: Rooms, journal = J, history = 2;", 0, Some("to an action")),
        ("action Room: Rooms", 0, None),
        ("action Room: v1::Rooms; replicated Hall: v2::Rooms, journal = J", 0, None),
    ] {
        let mut exports = exports::Exports::default();
        exports.read_text("mod a { impl api::Rooms for Room { fn join() {} fn watch_all() {} /* fn watch() {} */ } }");
        exports.read_text(&format!("stead_sdk::export! {{ {line} }}"));
        assert_eq!(service::streamed_commands(&pool, &exports).len(), commands, "{line}");
        let found = warnings::uncalled_handlers(&pool, &exports);
        assert_eq!(found.len(), usize::from(cure.is_some()), "{line}: {found:?}");
        assert!(found.concat().contains(cure.unwrap_or_default()), "{found:?}");
    }
}

#[test]
fn two_streams_are_a_connection_only_for_an_entity() {
    let pool = pool(
        "syntax = 'proto3'; message A {}
         service Rooms { rpc Get(A) returns (A); rpc Join(stream A) returns (stream A); }",
    );
    for (line, count) in [("Room: Rooms, journal = J", 1), ("action Room: Rooms", 0)] {
        let mut exports = exports::Exports::default();
        exports.read_text(&format!("impl Rooms for Room {{ fn join() {{}} }} export!({line});"));
        assert_eq!(service::connections(&pool, &exports).len(), count, "{line}");
        assert!(warnings::uncalled_handlers(&pool, &exports).is_empty(), "{line}");
    }
}

#[test]
fn required_fields_whose_default_is_not_zero_are_named() {
    let found = warnings::ignored_defaults(&pool(
        "syntax = 'proto2'; import 'google/protobuf/descriptor.proto'; enum Rank { LOW = 1; }
         message A { required int32 page = 1 [default = 10]; required Rank rank = 2;
           required int32 plain = 3; optional int32 retries = 4 [default = 3]; }",
    ));
    let fields: Vec<_> = found.iter().filter_map(|it| it.split(':').next()).collect();
    assert_eq!(fields, ["A.page", "A.rank"]);
}

#[test]
fn a_package_with_a_keyword_is_included_by_its_name() {
    let (folder, _) = compiled("syntax = 'proto3'; import 'google/type/money.proto';", false);
    let code = fs::read_to_string(folder.path().join("google.type.rs")).unwrap();
    assert!(code.contains("pub struct Money"), "{code}");
}

#[test]
fn names_that_would_be_one_in_rust_are_refused() {
    for (source, wanted) in [
        ("message URL {} message Url {}", "p.URL and p.Url are both Url"),
        ("message Order_Line {} enum OrderLine { A = 0; }", "are both OrderLine"),
        ("message carts {} service Carts {}", "p.carts and p.Carts are both Carts"),
        ("message A { message id {} message ID {} }", "p.A.id and p.A.ID are both Id"),
        ("message A { optional bool ID = 1; optional bool id = 2; }", "are both id"),
        ("message A { optional bool Way = 1; oneof way { bool b = 2; } }", "are both way"),
        ("message A { oneof o { bool ID = 1; bool id = 2; } }", "are both Id"),
        ("message A { optional bool _ = 1; }", "p.A._ has no letter"),
        ("message _2fa { message A {} }", "p._2fa and the module of its inner types"),
        ("enum Size { SIZE_S = 0; S = 1; }", "are both S"),
        ("enum E { X = 0; } message A { optional E e = 1; optional E set_e = 2; }", "both set_e"),
        (
            "message A {} service S { rpc GetID(A) returns (A); rpc GetId(A) returns (A); }",
            "p.S.GetID and p.S.GetId are both get_id in Rust; rename one",
        ),
    ] {
        let error = failure(&format!("syntax = 'proto2'; package p; {source}"));
        assert!(error.contains(wanted), "{source}: {error}");
    }
    let code = code(
        "syntax = 'proto3'; package shop; message e_client {}
         enum Size { option allow_alias = true; SIZE_S = 0; S = 0; }
         service E { rpc Get(e_client) returns (e_client); }",
    );
    assert!(code.contains("pub fn E<E_: E>") && code.contains("pub struct EClient_;"), "{code}");
}

#[test]
fn the_comments_are_with_the_guests_own_service() {
    let code = code(
        "syntax = 'proto3'; package shop; import 'google/longrunning/operations.proto';
         // Nothing.
         message A {}
         service S { rpc Run(A) returns (google.longrunning.Operation) {
           option (google.longrunning.operation_info) = { response_type: 'A' }; } }",
    );
    assert!(code.contains("stead:comments"), "{code}");
}

#[test]
fn a_forgotten_import_is_named() {
    for file in
        ["google/api/annotations.proto", "google/protobuf/empty.proto", "stead/options.proto"]
    {
        let import = format!("import \"{file}\";");
        let said = failure(&CART.replace(&import, ""));
        assert!(said.starts_with("cart.proto:"), "{said}");
        assert!(said.ends_with(&format!("is not defined; add the line: {import}")), "{said}");
    }
}

#[test]
fn a_type_of_another_language_or_package_gets_its_name_in_protobuf() {
    for (written, cure) in [
        ("number", "write int32, or double if it has a fraction"),
        ("int", "write int32"),
        ("boolean", "write bool"),
        ("str", "write string"),
        ("String", "write string"),
        ("Empty", "write google.protobuf.Empty"),
        (
            "Timestamp",
            "write google.protobuf.Timestamp, and add the line: import \"google/protobuf/timestamp.proto\";",
        ),
    ] {
        let said = failure(&CART.replace("string cart", &format!("{written} cart")));
        assert_eq!(said, format!("cart.proto:8:19: '{written}' is not defined; {cure}"));
    }
    let unknown = failure(&CART.replace("string cart", "Basket cart"));
    assert_eq!(unknown, "cart.proto:8:19: name 'Basket' is not defined");
}

#[test]
fn the_import_of_another_file_of_the_project_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let write = |file: &str, text: &str| {
        let source = format!("syntax = \"proto3\"; package shop; {text}");
        fs::write(folder.path().join(file), source).unwrap();
    };
    write("cart.proto", "message Cart { Item.Kind kind = 1; }");
    write("item.proto", "message Item { enum Kind { KIND_UNSPECIFIED = 0; } }");
    let said = describe(folder.path()).unwrap_err().to_string();
    assert!(said.ends_with("is not defined; add the line: import \"item.proto\";"), "{said}");
}

#[test]
fn the_usual_slips_of_syntax_get_their_cure() {
    for (source, cure) in [
        ("message A { string id = 1; }", "begin the file with: syntax = \"proto3\";"),
        ("syntax = \"proto3\"; message A { A[] all = 1; }", "repeated TYPE name = 1;"),
        ("syntax = \"proto3\"; service S { rpc Ring() returns (A); }", "may be empty messages"),
        ("syntax = \"proto3\"; message A { string a = 1\n string b = 2; }", "the line before"),
        ("syntax = \"proto3\"; message A { string a = 1 }", "on this line or the line before"),
    ] {
        let said = failure(source);
        assert!(said.ends_with(cure), "{said}");
    }
}
