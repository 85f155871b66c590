//! The kinds of function.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    EventSourced,
    Value,
    Workflow,
    Replicated,
    Action,
    View,
}

impl Kind {
    pub const ALL: [Kind; 6] = [
        Kind::EventSourced,
        Kind::Value,
        Kind::Workflow,
        Kind::Replicated,
        Kind::Action,
        Kind::View,
    ];

    /// As modules, the admin API and the command line write it.
    pub fn name(self) -> &'static str {
        match self {
            Kind::EventSourced => "event-sourced",
            Kind::Value => "value",
            Kind::Workflow => "workflow",
            Kind::Replicated => "replicated",
            Kind::Action => "action",
            Kind::View => "view",
        }
    }

    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Whether its instances are entities, each with a key and a journal.
    pub fn has_entities(self) -> bool {
        match self {
            Kind::EventSourced | Kind::Value | Kind::Workflow | Kind::Replicated => true,
            Kind::Action | Kind::View => false,
        }
    }

    /// Whether its commands carry settings. The code of a workflow or a view runs again on old events, and would then see
    /// newer settings.
    pub fn has_settings(self) -> bool {
        !matches!(self, Kind::Workflow | Kind::View)
    }

    /// Whether a guest rebuilds the state of its entities from their journals. The host merges that of
    /// replicated ones.
    pub fn folds_journals(self) -> bool {
        self.has_entities() && self != Kind::Replicated
    }
}

impl std::fmt::Display for Kind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}
