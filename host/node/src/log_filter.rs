//! Log filters may name a part of the host as a module of `stead`, although it is a crate of its own.

/// What follows `stead::` in such a filter, and the target that the lines have.
const TARGETS: [(&str, &str); 13] = [
    ("action", "stead_runtime::action"),
    ("cluster", "stead_runtime::cluster"),
    ("consumer", "stead_runtime::consumer"),
    ("entity", "stead_runtime::entity"),
    ("gateway::admin", "stead_admin"),
    ("guest", "stead::output"),
    ("journal", "stead_journal"),
    ("kind", "stead_runtime::kind"),
    ("node", "stead_node"),
    ("registry", "stead_runtime::registry"),
    ("router", "stead_runtime::router"),
    ("wasm", "stead_wasm"),
    ("words", "stead_common"),
];

/// The clients of brokers log each attempt to connect, and their traces may have passwords. The host reports their faults.
pub fn without_broker_clients(filter: &str) -> String {
    format!("async_nats=off,krafka=off,{filter}")
}

/// The filter, with a further directive for each one that names such a module.
pub fn with_present_targets(filter: &str) -> String {
    let further = filter.split(',').filter_map(|directive| {
        let path = directive.trim().strip_prefix("stead::")?;
        TARGETS.iter().find_map(|(module, target)| {
            path.strip_prefix(module).map(|rest| format!("{target}{rest}"))
        })
    });
    // These come first, so a directive that names the target itself overrides them.
    further.chain([filter.to_owned()]).collect::<Vec<_>>().join(",")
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
        for filter in ["info", "stead=debug", "stead::output=debug,stead_wasm=warn"] {
            assert_eq!(with_present_targets(filter), filter);
        }
    }
}
