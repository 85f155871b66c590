use super::{Fixture, write};
use crate::store::WorkflowState::{Completed, Failed, Running};
use crate::store::{EffectId, EntityWrite, WorkflowFilter, WorkflowRow, WorkflowState};
use stead_common::{Address, Seq, Shard};

pub fn listed(id: &str, state: WorkflowState, started_ms: u64, step: &str) -> EntityWrite {
    let (seq, step, detail) = (Seq(3), step.into(), "\0detail".into());
    let row = WorkflowRow { seq, state, started_ms, step, schedule_run: None, detail };
    EntityWrite { workflow: Some(Box::new(row)), ..write(id, 0, 0) }
}

pub(super) async fn lists_workflows_by_state_start_and_step(mut fixture: impl Fixture) {
    let rows = [
        ("a", Running, 2, "pay"),
        ("B", Running, 2, "pay\0"),
        ("c", Running, 1, "pay"),
        ("d", Failed, 3, "pay"),
    ];
    fixture.commit(&rows.map(|(id, state, ms, step)| listed(id, state, ms, step))).await;
    let (store, all) = (fixture.store(), WorkflowFilter::new("carts".into(), Running, 9));
    for (filter, expected) in [
        (all.clone(), "aBc"),
        (WorkflowFilter { limit: 1, ..all.clone() }, "a"),
        (WorkflowFilter { before: Some((2, "a".into())), ..all.clone() }, "Bc"),
        (WorkflowFilter { since_ms: 2, ..all.clone() }, "aB"),
        (WorkflowFilter { step: "pay".into(), ..all.clone() }, "ac"),
        (WorkflowFilter { journal: "cart".into(), ..all.clone() }, ""),
    ] {
        let found = store.workflows(&filter).await.unwrap();
        assert_eq!(found.iter().map(|(id, _)| id.as_str()).collect::<String>(), expected);
    }
    assert_eq!(store.count_workflows(&all.journal, Running, 2).await.unwrap(), 2);
    assert_eq!(store.count_workflows(&all.journal, Failed, 2).await.unwrap(), 1);
    let open = store.open_runs(3, 9).await.unwrap();
    assert_eq!(open.iter().map(|(_, ms)| *ms).collect::<Vec<_>>(), [1, 2, 2]);
    let page = store.workflows_from(&Address::new("carts", "a"), 2).await.unwrap();
    assert_eq!(page.iter().map(|(it, _)| it.id.as_str()).collect::<String>(), "ac");
    store.set_listed_shards(&all.journal, &[Shard(0)]).await.unwrap();
    assert_eq!(store.listed_shards(&all.journal).await.unwrap(), [(Shard(0), true)]);
}

pub(super) async fn keeps_the_newest_row_of_a_workflow_until_its_deletion(
    mut fixture: impl Fixture,
) {
    let run = EffectId::new(1, 2);
    let scheduled = |id, state| {
        let mut write = listed(id, state, 1, "");
        write.workflow.as_mut().unwrap().schedule_run = Some(run);
        write
    };
    fixture.commit(&[scheduled("a", Completed), scheduled("b", Running)]).await;
    let end = EntityWrite { ends_timers: true, ..listed("b", Failed, 1, "") };
    fixture.commit(&[listed("b", Running, 1, "pay"), end.clone()]).await;
    let expected = (end.address.clone(), *scheduled("b", Failed).workflow.unwrap());
    assert_eq!(fixture.store().worst_workflow(run).await.unwrap(), Some(expected));
    fixture.commit(&[end.clone(), EntityWrite { workflow: None, ..end.clone() }]).await;
    assert_eq!(fixture.store().workflow(&end.address).await.unwrap(), None);
}
