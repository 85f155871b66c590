//! An instance of a module's replicated entities. Their data are in the host, so it can serve any of them, one
//! after the other, if their calls end well.

use stead_crdt::Edit;

use crate::bindings::replicated;
use crate::component::Component;
use crate::contract::{Command, InstanceLimits, Outcome, Rejection};
use crate::convert;
use crate::failure::Failure;
use crate::limits;
use crate::pool::{Pooled, PooledInstance};
use crate::store;

pub type ReplicatedInstance = PooledInstance<replicated::Guest>;

impl Pooled for ReplicatedInstance {
    async fn start(
        component: &Component,
        service: &str,
        limits: InstanceLimits,
    ) -> Result<Self, Failure> {
        let (store, guest) = component.replicated(limits, service)?;
        Ok(Self { store, guest, spent: false })
    }
}

impl ReplicatedInstance {
    /// Handles one command. `edit` comes back with the changes, even of a command that was rejected: the caller
    /// then drops it. After [`Failure::Crowded`], the command may still fit into a fresh instance.
    pub fn handle(
        &mut self,
        service: &str,
        entity_id: &str,
        command: &Command,
        edit: Edit,
    ) -> Result<(Result<Outcome, Rejection>, Edit), Failure> {
        if std::mem::replace(&mut self.spent, true) {
            return Err(Failure::spent());
        }
        let data = self.store.data_mut();
        data.edit = Some(edit);
        data.begin_command(command.now_ms, command.seed);
        let metadata = convert::lower_metadata(command);
        let lowered = convert::lower_command(command, &metadata);
        let guest = &self.guest;
        let answer = store::call(&mut self.store, limits::ANSWER_BYTES_MAX, |store| {
            guest.call_handle(store, service, entity_id, lowered)
        });
        let data = self.store.data_mut();
        data.set_command(0, 0);
        data.memory.is_shared = true;
        let edit = data.edit.take();
        let outcome = match answer? {
            Ok(outcome) => Ok(convert::replicated_outcome(outcome)?),
            Err(rejection) => Err(convert::rejection(rejection)?),
        };
        let edit = edit.ok_or_else(Failure::spent)?;
        self.spent = false;
        Ok((outcome, edit))
    }
}

#[cfg(test)]
mod tests {
    use stead_crdt::{Context, Data as Replicated, Replica};

    use super::*;
    use crate::Answer;
    use crate::fixtures::{Guest, command, engine, instance_limits};

    /// Adds 3 to the counter `counter`, and goes on with `then`.
    fn add(then: &str) -> String {
        format!(
            "(call $pair (i32.const 600) (i32.const 1120) (i32.const 7))
            (call $add (i32.const 600) (i32.const 1) (i64.const 3) (i32.const 640)) {then}"
        )
    }

    /// A module with an entity and a replicated entity.
    fn guest(handle: &str) -> Guest {
        let import = r#"(import "stead:function/data@0.1.0" "counter-add"
            (func $add (param i32 i32 i64 i32)))"#;
        let item = format!(
            r#"(func (export "stead:function/replicated@0.1.0#handle")
                (param i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i32 i64 i64) (result i32)
                (memory.fill (i32.const 16) (i32.const 0) (i32.const 96))
                {handle})"#
        );
        Guest::new()
            .replacing("world function {", "world function { import data; export replicated;")
            .with_imports(import)
            .with_items(&item)
    }

    fn instance(handle: &str) -> ReplicatedInstance {
        let component = guest(handle).load(&engine());
        let started = ReplicatedInstance::start(&component, "test.v1.Counter", instance_limits());
        futures_util::FutureExt::now_or_never(started).expect("does not wait").expect("starts")
    }

    fn edit(data: Replicated) -> Edit {
        let context = Context { replica: Replica(1), now_ms: 0, members: [Replica(1)].into() };
        Edit::new(data, context)
    }

    #[test]
    fn a_command_changes_the_data_that_it_is_given() {
        let reply = "(call $pair (i32.const 24) (i32.const 648) (i32.const 8)) (i32.const 16)";
        let mut instance = instance(&add(reply));
        let mut data = Replicated::default();
        for sum in [3u64, 6] {
            let handled = instance.handle("test.v1.Counter", "one", &command(b""), edit(data));
            let (outcome, edit) = handled.expect("answers");
            let Answer::Reply(reply) = outcome.expect("accepts").answer else { panic!("a reply") };
            assert_eq!(*reply, sum.to_le_bytes());
            assert_eq!(edit.counter(&[b"counter"]), sum as i64);
            data = edit.finish().expect("has changed").0;
        }
        assert!(instance.is_reusable());
    }

    #[test]
    fn a_trap_takes_the_changes_and_the_instance_with_it() {
        let mut instance = instance(&add("unreachable"));
        for _ in 0..2 {
            let edit = edit(Replicated::default());
            assert!(instance.handle("test.v1.Counter", "one", &command(b""), edit).is_err());
        }
        assert!(!instance.is_reusable());
    }

    #[tokio::test]
    async fn a_command_that_finds_a_used_instance_full_fits_into_a_fresh_one() {
        let leak = "(if (i32.eq (memory.grow (i32.const 600)) (i32.const -1)) (then unreachable))
            (i32.const 16)";
        let module = guest(leak).component();
        let loaded = engine().load(stead_common::Digest::of(&module), module.into()).await;
        let pool = crate::Pool::<ReplicatedInstance>::new(
            loaded.expect("loads"),
            "test.v1.Counter".into(),
            instance_limits(),
        );
        let failure = |instance: &mut ReplicatedInstance| {
            let edit = edit(Replicated::default());
            instance.handle("test.v1.Counter", "one", &command(b""), edit).err()
        };
        let (mut used, _permit) = pool.take(stead_common::clock::now()).await.expect("starts");
        assert_eq!(failure(&mut used), None);
        assert_eq!(failure(&mut used), Some(Failure::Crowded));
        assert_eq!(failure(&mut pool.replace(used).await.expect("starts")), None);
    }

    #[test]
    fn a_replicated_entity_has_no_events() {
        let event = "(call $pair (i32.const 256) (i32.const 1120) (i32.const 7))
            (call $pair (i32.const 264) (i32.const 0) (i32.const 0))
            (call $pair (i32.const 64) (i32.const 256) (i32.const 1)) (i32.const 16)";
        let mut instance = instance(event);
        let edit = edit(Replicated::default());
        let handled = instance.handle("test.v1.Counter", "one", &command(b""), edit);
        let Err(Failure::Malformed { reason }) = handled else { panic!("malformed is expected") };
        assert!(reason.contains("no events"), "{reason}");
    }

    #[test]
    fn only_a_replicated_entity_has_data() {
        let mut entity = guest("unreachable").with("handle", &add("(i32.const 16)")).instance();
        match entity.handle(&command(b"")) {
            Err(Failure::Trap { reason, .. }) => {
                assert!(reason.contains("only a replicated entity has"), "{reason}");
            }
            other => panic!("a trap is expected: {other:?}"),
        }
    }
}
