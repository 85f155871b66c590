//! Log filters may name a part of the host by the target that it has in an earlier release.

/// The start of such a target, and the target that the lines have.
const TARGETS: [(&str, &str); 18] = [
    ("stead::action", "stead_runtime::action"),
    ("stead::cluster", "stead_cluster"),
    ("stead::consumer", "stead_runtime::consumer"),
    ("stead::entity", "stead_runtime::entity"),
    ("stead::gateway", "stead_gateway"),
    ("stead::gateway::admin", "stead_admin"),
    ("stead::guest", "stead::output"),
    ("stead::journal", "stead_journal"),
    ("stead::kind", "stead_registry::kind"),
    ("stead::node", "stead_node"),
    ("stead::registry", "stead_registry"),
    ("stead::router", "stead_runtime::router"),
    ("stead::wasm", "stead_wasm"),
    ("stead::words", "stead_common"),
    ("stead_runtime", "stead_cluster"),
    ("stead_runtime", "stead_registry"),
    ("stead_runtime::cluster", "stead_cluster"),
    ("stead_runtime::registry", "stead_registry"),
];

/// Modules of the runtime that earlier releases have inside `entity`.
const FROM_ENTITY: [&str; 4] = ["atomic", "outbox", "schedules", "timers"];

/// Modules of the runtime whose files earlier releases have inside `consumer`.
const FROM_CONSUMER: [&str; 5] = ["audit", "feed", "groups", "reader", "view"];

/// Modules whose conversions of old data have moved to a file of `stead_runtime::upgrade`.
const TO_UPGRADE: [(&str, &str); 7] = [
    ("stead::consumer", "from_ca77ce74"),
    ("stead::consumer::table_upkeep", "from_ca77ce74"),
    ("stead_runtime::consumer", "from_ca77ce74"),
    ("stead_runtime::consumer::table_upkeep", "from_ca77ce74"),
    ("stead_runtime::retention", "from_69c1b509"),
    ("stead_runtime::retention::survey", "from_69c1b509"),
    ("stead_runtime::workflow_list", "from_69c1b509"),
];

/// The clients of brokers log each attempt to connect, and their traces may have passwords. The host reports their faults.
pub fn without_broker_clients(filter: &str) -> String {
    format!("async_nats=off,krafka=off,{filter}")
}

/// The filter, with a further directive for each one that names such a module.
pub fn with_present_targets(filter: &str) -> String {
    let mut directives = Vec::new();
    for (earlier, present) in moved_targets() {
        for directive in filter.split(',') {
            if let Some(rest) = directive.trim().strip_prefix(&earlier) {
                directives.push(format!("{present}{rest}"));
            }
        }
    }
    // Of two directives for one target, the later one counts. So the filter's own come last.
    directives.push(filter.to_owned());
    directives.join(",")
}

/// Earlier targets with the present ones. A module comes after its parent, and so overrides it.
fn moved_targets() -> Vec<(String, String)> {
    let mut targets = Vec::new();
    for (earlier, present) in TARGETS {
        targets.push((earlier.to_owned(), present.to_owned()));
    }
    for entity in ["stead::entity", "stead_runtime::entity"] {
        for earlier in
            [entity.to_owned(), format!("{entity}::turn"), format!("{entity}::due_timer")]
        {
            targets.push((earlier, "stead_runtime::timers::due_timer".to_owned()));
        }
        for module in FROM_ENTITY {
            let present = format!("stead_runtime::{module}");
            targets.push((entity.to_owned(), present.clone()));
            targets.push((format!("{entity}::{module}"), present));
        }
    }
    for consumer in ["stead::consumer", "stead_runtime::consumer"] {
        for module in FROM_CONSUMER {
            targets.push((consumer.to_owned(), format!("stead_runtime::{module}")));
        }
        targets.push((format!("{consumer}::feed"), "stead_runtime::feed".to_owned()));
    }
    for (earlier, file) in TO_UPGRADE {
        targets.push((earlier.to_owned(), format!("stead_runtime::upgrade::{file}")));
    }
    targets.sort_by_key(|(earlier, _)| earlier.matches("::").count());
    targets
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_of_stead_selects_its_crate() {
        assert_eq!(
            with_present_targets("stead::journal::sqlite=debug,warn"),
            "stead_journal::sqlite=debug,stead::journal::sqlite=debug,warn"
        );
        for (old, present) in [
            ("stead_runtime=debug", "stead_cluster=debug"),
            ("stead_runtime::cluster::reconciler=debug", "stead_cluster::reconciler=debug"),
            ("stead_runtime::registry=off", "stead_registry=off"),
            ("stead_runtime::verification=debug", "stead_registry::verification=debug"),
        ] {
            assert!(with_present_targets(old).split(',').any(|it| it == present), "{old}");
        }
        for filter in ["info", "stead=debug", "stead::output=debug,stead_wasm=warn"] {
            assert_eq!(with_present_targets(filter), filter);
        }
    }

    /// The last directive for exactly this target.
    fn level_of(target: &str, filter: &str) -> Option<String> {
        let directives = with_present_targets(filter);
        let start = format!("{target}=");
        directives.rsplit(',').find_map(|directive| directive.strip_prefix(&start)).map(Into::into)
    }

    #[test]
    fn a_module_that_left_its_parent_is_selected_by_both() {
        for (filter, target, level) in [
            ("stead::gateway=debug", "stead_gateway", "debug"),
            ("stead::gateway::exchange=off", "stead_gateway::exchange", "off"),
            ("stead::entity=debug", "stead_runtime::timers", "debug"),
            ("stead::entity::due_timer=off", "stead_runtime::timers::due_timer", "off"),
            ("stead_runtime::entity::turn=off", "stead_runtime::timers::due_timer", "off"),
            ("stead::consumer=off", "stead_runtime::upgrade::from_ca77ce74", "off"),
            ("stead::consumer=off", "stead_runtime::reader", "off"),
            ("stead_runtime::consumer::rebuild=debug", "stead_runtime::view::rebuild", "debug"),
            ("stead_runtime::workflow_list=off", "stead_runtime::upgrade::from_69c1b509", "off"),
            ("stead_runtime::entity=debug", "stead_runtime::outbox", "debug"),
            ("stead_runtime::entity::outbox::load=off", "stead_runtime::outbox::load", "off"),
            ("stead::entity::atomic=warn,stead::entity=debug", "stead_runtime::atomic", "warn"),
            ("stead_runtime::outbox=off,stead::entity=debug", "stead_runtime::outbox", "off"),
        ] {
            assert_eq!(level_of(target, filter).as_deref(), Some(level), "{filter}");
        }
    }
}
