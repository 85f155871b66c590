//! Work and calls that a change of the code leaves without their target.

use stead_common::broker::BrokerTopic;
use stead_journal::{EffectId, NewEffect, StoredCall, StoredTimer, TimerUpdate};

use super::*;

/// Each service has the method `More` too.
fn with_more() -> &'static str {
    SERVICES.replace("returns (M);", "returns (M); rpc More(M) returns (M);").leak()
}

async fn upload(host: &Host, module: Bytes) -> Digest {
    host.registry.upload("m.wasm", module).await.unwrap().record.digest
}

#[track_caller]
fn warns(plan: &DeployPlan, words: &str) {
    assert!(plan.warnings.iter().any(|line| line.contains(words)), "{:#?}", plan.warnings);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_counts_the_work_of_removed_methods_and_every_node_remembers_them() {
    let mut host = Host::start().await;
    host.deploy(host.upload(&[("t.A", "a")]).await).await.unwrap();
    let newer = upload(&host, component(&describe(with_more(), &[("t.A", "a")]))).await;
    host.deploy(newer).await.unwrap();
    let other = Registry::open(host.engine.clone(), host.journal.clone()).await.unwrap();
    let mut write = EntityWrite::new(Address::new("a", "one"), Fence::default(), Seq::ZERO, 1);
    for (number, method, token) in [(1, "Do", None), (2, "More", None), (3, "More", Some("1"))] {
        let call = StoredCall {
            service: "t.A".into(),
            method: method.into(),
            result_to: token.map(String::from),
            ..StoredCall::default()
        };
        write.effects.push(NewEffect { id: EffectId::new(number, 0), call });
    }
    let timer = StoredTimer { method: "More".into(), ..StoredTimer::default() };
    write.timers.push(TimerUpdate { name: "later".into(), set: Some(timer) });
    host.journal.append(write).wait().await.unwrap();

    let plan = host.registry.roll_back(None, Allowed::default()).await.unwrap();
    warns(&plan, "t.A/More is removed; effects that become dead letters unless it comes back: 1");
    warns(&plan, "t.A/More is removed; steps and compensations that wait until it comes back: 1");
    warns(&plan, "t.A/More is removed; timers that are retried until it comes back: 1");
    other.follow().await.unwrap();
    host.restart().await;
    for live in [other.live(), host.registry.live()] {
        assert!(live.has_removed("t.A", "More") && !live.has_removed("t.A", "Misspelt"));
    }
    host.deploy(newer).await.unwrap();
    assert!(!host.registry.live().has_removed("t.A", "More"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_notes_a_removal_when_it_switches_even_if_an_older_release_has_deployed() {
    let mut host = Host::start().await;
    host.deploy(host.upload(&[("t.A", "a")]).await).await.unwrap();
    let mut rollback = host.journal.newest_revision().await.unwrap().unwrap();
    let newer = upload(&host, component(&describe(with_more(), &[("t.A", "a")]))).await;
    host.deploy(newer).await.unwrap();
    rollback.revision = Revision(3);
    host.journal.put_revision(&rollback).await.unwrap();
    host.registry.follow().await.unwrap();
    assert!(host.registry.live().has_removed("t.A", "More"));
    host.restart().await;
    assert!(host.registry.live().has_removed("t.A", "More"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_can_call_what_it_adds_and_its_end_says_what_is_left() {
    let host = Host::start().await;
    let actions =
        |source| describing(Guest::acting(), &describe_as("action", source, &[("t.C", "t.C")]));
    let old_actions = upload(&host, actions(SERVICES)).await;
    host.deploy(old_actions).await.unwrap();
    host.deploy(host.upload(&[("t.A", "a")]).await).await.unwrap();
    let entities = component(&describe(with_more(), &[("t.A", "a"), ("t.B", "b")]));
    let entities = upload(&host, entities).await;
    let new_actions = upload(&host, actions(with_more())).await;
    let canary = DeployRequest {
        modules: vec![entities, new_actions],
        canary: RolloutSteps::new(vec![20], None).ok(),
        ..request(entities)
    };
    let plan = host.registry.deploy(canary).await.unwrap();
    warns(&plan, "t.A gets More only with the canary's last step");
    let live = host.registry.live();
    let module = |service, method| Some(live.method(service, method)?.0.module.digest);
    assert_eq!(module("t.B", "Do"), Some(entities));
    assert_eq!(module("t.C", "Do"), Some(old_actions));
    assert_eq!(module("t.C", "More"), Some(new_actions));
    assert!(live.is_undecided("t.A", "More") && !live.is_undecided("t.A", "Do"));

    host.store_an_event("b").await;
    let plan = host.registry.roll_back(None, Allowed::default()).await.unwrap();
    warns(&plan, "the entities of t.B stay stored");
    let removed =
        plan.changes.iter().find(|change| change.kind == crate::plan::ChangeKind::Removed);
    assert_eq!(removed.unwrap().entity_type.service.as_str(), "t.B");
    assert!(host.registry.live().has_removed("t.C", "More"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_warns_that_publishing_from_now_begins_with_its_last_step() {
    let host = Host::start().await;
    host.deploy(host.upload(&[("t.A", "a")]).await).await.unwrap();
    let publishing = "service A { option (stead.service_publish) = {topic: 'out', from: NOW};";
    let source = SERVICES.replace("service A {", publishing).leak();
    let mut canary = request(upload(&host, component(&describe(source, &[("t.A", "a")]))).await);
    canary.canary = RolloutSteps::new(vec![20], None).ok();
    let topic = BrokerTopic { connection: "default".into(), name: "out".into() };
    canary.allow.topics.insert("out".into(), topic);
    let plan = host.registry.deploy(canary).await.unwrap();
    warns(&plan, "a/publish:out begins only with the canary's last step");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_knows_the_types_of_revisions_in_between_and_says_what_force_has_allowed() {
    let host = Host::start().await;
    for field in ["int32 cents = 2;", "int64 cents = 2;", "reserved 2;"] {
        let source = SERVICES.replace("true]; }", &format!("true]; {field} }}"));
        let module = component(&describe(source.leak(), &[("t.A", "a")]));
        host.deploy(upload(&host, module).await).await.unwrap();
    }
    let back = |to, allowed| host.registry.roll_back(Some(Revision(to)), allowed);
    let refused = back(1, Allowed::default()).await.unwrap_err().to_string();
    assert!(refused.contains("`int64 cents`"), "{refused}");
    back(2, Allowed::default()).await.unwrap();
    warns(&back(1, Allowed::ALL).await.unwrap(), "allowed: t.M.cents is int32");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_warns_that_a_group_gets_its_new_method_with_the_last_step() {
    let host = Host::start().await;
    let consumer = async |types: &[&str]| {
        let mut source = format!("{SERVICES} message N {{}} service R {{");
        for name in types {
            source += &format!("rpc On{name}({name}) returns (M) {{");
            source += "option (stead.consume) = { journal: 'log', group: 'g' }; }";
        }
        source += "}";
        let description = describe_as("action", source.leak(), &[("t.R", "t.R")]);
        upload(&host, describing(Guest::acting(), &description)).await
    };
    host.deploy(host.upload(&[("t.A", "a")]).await).await.unwrap();
    host.deploy(consumer(&["M"]).await).await.unwrap();
    let entities = upload(&host, component(&describe(with_more(), &[("t.A", "a")]))).await;
    let canary = DeployRequest {
        modules: vec![entities, consumer(&["M", "N"]).await],
        canary: RolloutSteps::new(vec![20], None).ok(),
        ..request(entities)
    };
    let plan = host.registry.deploy(canary).await.unwrap();
    warns(&plan, "log/g gets its method for t.N only with the canary's last step");
    assert!(!plan.warnings.concat().contains("for t.M"), "{plan:?}");
}
