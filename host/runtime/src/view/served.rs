//! Which tables answer the queries of each view on this node.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use crate::limits;
use crate::view::record::RowSet;
use crate::view::row_types;
use stead_common::{Address, Digest, Status};
use stead_query::PageRead;
use stead_registry::Service;
use stead_registry::view_definition::ViewDefinition;
use stead_tables::ViewTable;

#[derive(Default)]
pub struct ServedViews {
    /// By service. A view is missing until its first rows are complete.
    all: watch::Sender<HashMap<String, ServedView>>,
    /// Why rows are not served or not deleted yet, by their group.
    pub waiting_reasons: Mutex<HashMap<String, WaitingReason>>,
    /// Has the node look at the records and tables of views before their time.
    pub look_again: Notify,
    /// By table, until the next look.
    pub verdicts: Mutex<HashMap<u64, CodeVerdict>>,
    /// No node of 0.3.0 is left.
    pub all_nodes_ask_owners: AtomicBool,
}

/// Whether new code gives a table the rows that it has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CodeVerdict {
    /// By the comparison with this id.
    Agrees(u64),
    /// The module gives some entity another row.
    Differs(Digest),
}

/// Why a group is held up, as a sentence.
#[derive(Clone)]
pub enum WaitingReason {
    /// It passes by itself.
    Progress(String),
    /// It lasts until somebody repairs something.
    Fault(String),
}

impl WaitingReason {
    pub fn into_text(self) -> String {
        match self {
            Self::Progress(text) | Self::Fault(text) => text,
        }
    }
}

#[derive(Clone, PartialEq)]
pub struct ServedView {
    rows: RowSet,
    table: Arc<ViewTable>,
    /// A module that is known to find all that it reads.
    complete_for: Option<Digest>,
    /// A module whose types differ from those of the rows, but keep their values.
    widened_by: Option<Digest>,
    /// Some view of its module has one, which may join these rows.
    has_live_methods: bool,
}

impl ServedView {
    /// `author` is the view in the module that began the rows.
    pub fn of(
        rows: &RowSet,
        live: &Service,
        author: Option<&Service>,
        has_live_methods: bool,
    ) -> Option<Self> {
        let (view, old) = (live.view()?, author.and_then(|it| it.view()));
        let is_wider = old.is_some_and(|old| row_types::can_be_read_as(&old.row, &view.row));
        let widened_by = is_wider.then_some(live.module.digest);
        let mut served = Self {
            rows: rows.clone(),
            table: rows.table()?,
            complete_for: None,
            widened_by,
            has_live_methods,
        };
        if served.means_the_same(live.module.digest, &view.definition)
            && rows.layout.has_columns_of(&view.layout)
        {
            served.complete_for = Some(live.module.digest);
        }
        Some(served)
    }

    /// Whether the rows would not answer wrongly for this code.
    fn means_the_same(&self, module: Digest, definition: &ViewDefinition) -> bool {
        self.rows.digests().next_back() == Some(module)
            || self.widened_by == Some(module)
            || self.rows.definition.can_be_read_as(definition)
    }
}

/// A view as the module of a query knows it.
pub type WantedView<'a> = (&'a str, Digest, &'a ViewDefinition);

impl ServedViews {
    pub fn serve(&self, service: &str, served: Option<ServedView>) {
        self.all.send_if_modified(|all| match served {
            Some(served) => all.insert(service.into(), served.clone()) != Some(served),
            None => all.remove(service).is_some(),
        });
    }

    pub fn retain(&self, is_live: impl Fn(&str) -> bool) {
        self.all.send_if_modified(|all| all.extract_if(|name, _| !is_live(name)).count() > 0);
    }

    pub fn is_serving(&self, group: &str) -> bool {
        self.all.borrow().values().any(|view| view.rows.group == group)
    }

    /// Whether live queries may follow the table.
    pub fn has_live_methods(&self, table: &ViewTable) -> bool {
        self.all.borrow().values().any(|view| view.table.id == table.id && view.has_live_methods)
    }

    pub fn note_difference(&self, table_id: u64, new: &Service, address: &Address) {
        tracing::info!(service = new.name.as_str(), %address, "new code gives a view another row");
        self.note_verdict(table_id, CodeVerdict::Differs(new.module.digest));
    }

    /// An agreement replaces no difference.
    pub fn note_verdict(&self, table_id: u64, verdict: CodeVerdict) {
        let mut verdicts = self.verdicts.lock();
        let known = verdicts.entry(table_id).or_insert(verdict);
        if matches!(verdict, CodeVerdict::Differs(_)) {
            *known = verdict;
        }
        self.look_again.notify_one();
    }

    /// Returns once one of these tables is no longer served.
    pub async fn replaced(&self, tables: &[Arc<ViewTable>]) {
        let mut all = self.all.subscribe();
        let replaced = all.wait_for(|all| {
            tables.iter().any(|table| all.values().all(|view| view.table.id != table.id))
        });
        _ = replaced.await.is_ok();
    }

    /// The table of each view. Waits for those that a deploy has just begun, and for the columns that the request reads.
    pub async fn tables(
        &self,
        views: &[WantedView<'_>],
        read: Option<&PageRead>,
    ) -> Result<Vec<Arc<ViewTable>>, Status> {
        let mut tables = Vec::new();
        let mut all = self.all.subscribe();
        let known = all.wait_for(|all| {
            let table = |&(name, module, definition): &WantedView| {
                let served = all.get(name)?;
                let is_fit = served.complete_for == Some(module)
                    || served.means_the_same(module, definition)
                        && read.is_none_or(|read| read.can_read(name, &served.table.layout));
                is_fit.then(|| served.table.clone())
            };
            tables = views.iter().map_while(table).collect();
            tables.len() == views.len()
        });
        _ = tokio::time::timeout(limits::VIEW_SERVED_WITHIN, known).await.is_ok();
        match views.get(tables.len()) {
            None => Ok(tables),
            Some((name, ..)) => Err(Status::unavailable(format!(
                "the view {name} is not served yet, because the rows for this query are being built, or its database is \
                 away; a retry is safe, and `stead consumers list` shows the progress"
            ))),
        }
    }
}
