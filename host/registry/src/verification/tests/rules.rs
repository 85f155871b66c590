//! The rules of deploys and rollbacks, with modules that differ in what they describe.

use stead_common::RolloutSteps;
use stead_journal::Store;

use super::*;
use crate::testing::describe_as;

const FETCH: &str = r#"(import "stead:function/http@0.1.0" "fetch"
    (func (param i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i32)))"#;

fn source(rest: &str) -> &'static str {
    format!("{SERVICE} {rest}").leak()
}

impl Host {
    /// A module with one service and the declarations of an SDK.
    async fn module(
        &self,
        guest: Guest,
        kind: &str,
        service: (&str, &str),
        proto: &str,
        declared: &str,
    ) -> Digest {
        let mut description = describe_as(kind, source(proto), &[service]);
        prost::encoding::string::encode(
            50800,
            &declared.to_owned(),
            &mut description.file_descriptor_set,
        );
        let module = describing(guest, &description);
        self.registry.upload("new.wasm", module).await.unwrap().record.digest
    }

    async fn entity(&self, proto: &str, declared: &str) -> Digest {
        self.module(Guest::new(), "event-sourced", ("t.A", "a"), proto, declared).await
    }

    async fn actions(&self, proto: &str) -> Digest {
        self.module(Guest::acting(), "action", ("t.C", "t.C"), proto, "").await
    }

    /// The names of the rules by which a deploy is refused; empty if it takes place.
    async fn broken_by(&self, request: DeployRequest) -> Vec<&'static str> {
        rules(self.verifier.deploy(request, VerifyScope::Newest, String::new()).await)
    }

    async fn store(&self, id: &str, event: Message, snapshot: Option<Message>) {
        let write = EntityWrite {
            events: vec![event],
            snapshot,
            ..EntityWrite::new(Address::new("a", id), Fence::default(), Seq::ZERO, 1)
        };
        self.journal.append(write).wait().await.unwrap();
    }
}

fn rules(result: Result<DeployPlan, DeployError>) -> Vec<&'static str> {
    let mut rules = match result {
        Ok(_) => Vec::new(),
        Err(DeployError::Incompatible(breaks)) => breaks.iter().map(|it| it.rule.name()).collect(),
        Err(other) => panic!("{other}"),
    };
    rules.dedup();
    rules
}

fn allowing(module: Digest, rules: &[Rule]) -> DeployRequest {
    DeployRequest { allow_breaks: rules.to_vec(), ..request(module) }
}

fn as_canary(request: DeployRequest) -> DeployRequest {
    DeployRequest { canary: RolloutSteps::new(vec![10, 50], None).ok(), ..request }
}

fn consumer(messages: &str, journal: &str, events: &[&str]) -> String {
    let option = format!(r#"option (stead.consume) = {{ journal: "{journal}", group: "g" }};"#);
    let methods = events.iter().map(|it| format!("rpc On{it}({it}) returns (M) {{ {option} }}"));
    format!("{messages} service C {{ {} }}", methods.collect::<String>())
}

const NONE: [&str; 0] = [];

#[tokio::test(flavor = "multi_thread")]
async fn events_must_be_valid_with_a_type_that_was_allowed_to_change() {
    let host = Host::start(0).await;
    host.deploy(host.entity("message E { int32 n = 1; }", "").await).await.unwrap();
    host.store("without", Message::new("t.E", ""), None).await;
    host.store("with", Message::new("t.E", &b"\x08\x07"[..]), None).await;
    let text = host.entity("message E { string n = 1; }", "").await;
    assert_eq!(host.broken_by(request(text)).await, ["field-type"]);
    let refused =
        host.verifier.deploy(allowing(text, &[Rule::FieldType]), VerifyScope::All, String::new());
    let refused = refused.await.unwrap_err().to_string();
    assert!(refused.contains("a/with, event 1") && !refused.contains("a/without"), "{refused}");
    assert!(refused.ends_with("--allow event-undecodable"), "{refused}");
    assert_eq!(
        host.broken_by(allowing(text, &[Rule::FieldType, Rule::EventUndecodable])).await,
        NONE
    );
    // The next deploy does not answer for it.
    let later = host.entity("message E { bool n = 1; }", "").await;
    assert_eq!(host.broken_by(allowing(later, &[Rule::FieldType])).await, NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_type_may_only_be_dropped_if_all_journals_are_verified() {
    let host = Host::start(0).await;
    let old = host.entity("", "t.A t.M\nt.A t.Old -> t.M").await;
    host.deploy(old).await.unwrap();
    let stored = (0..crate::limits::VERIFY_NEWEST_JOURNALS).map(async |number| {
        host.store(&format!("e{number}"), Message::new("t.M", ""), None).await;
    });
    let stored = futures_util::StreamExt::buffer_unordered(futures_util::stream::iter(stored), 500);
    futures_util::StreamExt::count(stored).await;
    let new = host.entity("", "t.A t.M").await;
    assert_eq!(host.broken_by(request(new)).await, ["event-removed"]);
    host.verifier.deploy(request(new), VerifyScope::All, String::new()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_number_and_a_replicated_field_keep_their_meaning_over_several_deploys() {
    let host = Host::start(0).await;
    host.deploy(host.entity("message E { string mail = 1; }", "").await).await.unwrap();
    host.deploy(host.entity("message E {}", "").await).await.unwrap();
    let reusing = host.entity("message E { string coupon = 1; }", "").await;
    assert_eq!(host.broken_by(request(reusing)).await, ["number-reused"]);

    let host = Host::start(0).await;
    // Only the description of this module is read.
    let with =
        async |fields: &str| host.entity("", &format!("t.A count = counter\n{fields}")).await;
    host.deploy(with("t.A tags = set int32").await).await.unwrap();
    assert_eq!(host.broken_by(request(with("t.A tags = set string").await)).await, ["field-type"]);
    host.deploy(with("t.A tags = set int64").await).await.unwrap();
    let rolled_back = host.verifier.roll_back(None, Allowed::default(), String::new()).await;
    assert_eq!(rules(rolled_back), ["field-type"]);
    let plan = host.deploy(with("").await).await.unwrap();
    assert_eq!(plan.notes, ["the replicated field tags of t.A is gone; nothing reads its data"]);
    assert_eq!(host.broken_by(request(with("t.A tags = set int32").await)).await, ["field-type"]);
    assert_eq!(host.broken_by(request(with("t.A tags = set int64").await)).await, NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_in_another_module_must_agree_about_its_events_and_nothing_else() {
    let host = Host::start(0).await;
    let messages =
        "message E { I inner = 1; } message I { int64 n = 1; } message Q { bool q = 1; }";
    host.deploy(host.entity(messages, "t.A t.E").await).await.unwrap();
    let narrow = host.actions(&consumer(&messages.replace("int64", "int32"), "a", &["E"])).await;
    assert_eq!(host.broken_by(request(narrow)).await, ["field-type"]);
    let messages = messages.replace("bool", "string");
    host.deploy(host.actions(&consumer(&messages, "a", &["E"])).await).await.unwrap();
    let misspelt = host.actions(&consumer(&messages, "b", &["E"])).await;
    assert_eq!(host.broken_by(request(misspelt)).await, ["consumer-starved"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_must_not_emit_what_only_the_next_consumer_takes() {
    let host = Host::start(0).await;
    let messages = "message E {} message F {}";
    host.deploy(host.entity(messages, "t.A t.E").await).await.unwrap();
    host.deploy(host.actions(&consumer(messages, "a", &["E"])).await).await.unwrap();
    let entity = host.entity(messages, "t.A t.E\nt.A t.F").await;
    let actions = host.actions(&consumer(messages, "a", &["E", "F"])).await;
    let both = DeployRequest { modules: vec![entity, actions], ..request(entity) };
    assert_eq!(host.broken_by(as_canary(both)).await, ["consumer-starved"]);
    let late = consumer(messages, "a", &["E", "F"]).replace(r#""g""#, r#""late", from: NOW"#);
    let both =
        DeployRequest { modules: vec![entity, host.actions(&late).await], ..request(entity) };
    assert_eq!(host.broken_by(as_canary(both)).await, ["consumer-starved"]);
    host.deploy(actions).await.unwrap();
    assert_eq!(host.broken_by(as_canary(request(entity))).await, NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_step_of_a_canary_keeps_the_rules_that_its_deploy_has_not_allowed() {
    for (allowed, broken) in
        [(&[][..], &["snapshot-differs"][..]), (&[Rule::SnapshotDiffers][..], &[][..])]
    {
        let host = Host::start(1).await;
        let module = host.upload(Guest::new().with("handle", "unreachable")).await;
        assert_eq!(host.broken_by(as_canary(allowing(module, allowed))).await, NONE);
        host.verifier.next_step(host.revision()).await.unwrap();
        // The guest's state is the number of its events.
        let wrong = Message::new("test.v1.Counter", 7_u32.to_le_bytes().to_vec());
        host.store("wrong", Message::new("t.M", "ab"), Some(wrong)).await;
        assert_eq!(rules(host.verifier.next_step(host.revision()).await), broken);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deploy_whose_last_check_cannot_run_fails_and_says_what_took_effect() {
    let host = Host::start(1).await;
    let module = host.upload(Guest::new().with("apply", QUICK)).await;
    let (store, registry) = (host.store.clone(), host.registry.clone());
    let switch = async move {
        let plan = registry.deploy(request(module)).await;
        store.close().await;
        plan
    };
    let order = VerifyOrder { purpose: VerifyPurpose::Deploy, ..VerifyOrder::default() };
    let allowed = Allowed::default();
    let ended = host.verifier.switch(&[module], VerifyScope::Newest, order, allowed, switch).await;
    let told = ended.unwrap_err().to_string();
    assert!(told.starts_with("revision 2 took effect, but the last events"), "{told}");
    assert_eq!(host.revision(), Revision(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_module_gets_the_grants_that_it_declares_and_may_lose_all_others() {
    let host = Host::start(0).await;
    let fetching = async |option: &str| {
        let proto = format!("service C {{ {option} rpc Do(M) returns (M); }}");
        host.module(Guest::acting().with_imports(FETCH), "action", ("t.C", "t.C"), &proto, "").await
    };
    let granted = async |module, hosts: &[&str]| {
        let mut request = request(module);
        hosts.iter().for_each(|host| request.allow.add(&format!("http={host}")).unwrap());
        host.broken_by(request).await
    };
    let silent = fetching("").await;
    assert_eq!(granted(silent, &[]).await, ["grant-missing"]);
    assert_eq!(granted(silent, &["a.test", "b.test"]).await, NONE);
    assert_eq!(granted(silent, &["a.test"]).await, ["grant-dropped"]);

    let declaring = fetching(r#"option (stead.needs) = { origins: "a.test" };"#).await;
    assert_eq!(granted(declaring, &["b.test"]).await, ["grant-missing"]);
    assert_eq!(granted(declaring, &["a.test"]).await, NONE);
    let secret = fetching(r#"option (stead.needs) = { origins: "a.test", secrets: "KEY" };"#).await;
    assert_eq!(granted(secret, &["a.test"]).await, ["grant-missing"]);
    assert_eq!(granted(fetching("option (stead.needs) = {};").await, &[]).await, NONE);
    let choosing = fetching("option (stead.needs) = { other_origins: true };").await;
    assert_eq!(granted(choosing, &[]).await, ["grant-missing"]);

    let wrong = fetching(r#"option (stead.needs) = { origins: "https://a.test/path" };"#).await;
    let told = host.deploy(wrong).await.unwrap_err().to_string();
    assert!(told.contains("t.C: in its (stead.needs)") && told.contains("has a path"), "{told}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_can_be_renamed_without_giving_up_the_other_rules() {
    let host = Host::start(1).await;
    host.deploy(host.entity("message E { int64 n = 1; }", "").await).await.unwrap();
    let renamed = async |kind: &str, number: &str| {
        let proto =
            format!("message E {{ {number} n = 1; }} service B {{ rpc Do(M) returns (M); }}");
        host.module(Guest::new(), kind, ("t.B", "a"), &proto, "").await
    };
    let deploy = |request| host.verifier.deploy(request, VerifyScope::None, String::new());
    let (same, narrow) =
        (renamed("event-sourced", "int64").await, renamed("event-sourced", "int32").await);
    let told = deploy(request(same)).await.unwrap_err().to_string();
    assert!(told.ends_with("--allow service-renamed"), "{told}");
    let value = allowing(renamed("value", "int64").await, &[Rule::ServiceRenamed]);
    assert!(matches!(deploy(value).await, Err(DeployError::WouldOrphan { .. })));
    assert_eq!(host.broken_by(allowing(narrow, &[Rule::ServiceRenamed])).await, ["field-type"]);
    assert_eq!(host.broken_by(allowing(same, &[Rule::ServiceRenamed])).await, NONE);
    let forced = deploy(DeployRequest { force: true, ..request(narrow) }).await.unwrap();
    assert_eq!(forced.notes, ["allowed: t.E.n is int32, and was int64 (field-type)"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_has_a_renamed_field_to_confirm_and_as_a_note() {
    let host = Host::start(1).await;
    host.deploy(host.entity("message E { int64 net = 1; }", "").await).await.unwrap();
    let plan = host.deploy(host.entity("message E { int64 gross = 1; }", "").await).await.unwrap();
    let renames: Vec<_> = plan.renames.iter().map(|it| [&it.stored_as, &it.read_as]).collect();
    assert_eq!(renames, [["t.E.net", "gross"]]);
    assert_eq!(plan.notes, ["what was stored as t.E.net is now read as gross"]);
}
