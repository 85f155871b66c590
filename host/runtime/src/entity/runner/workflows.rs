//! What the turn of a workflow has beyond that of an entity: it is known to be stuck or not, and its news are counted and
//! logged. The rules for its writes and replies are in [`workflow`].

mod starts;

use std::sync::Arc;

use bytes::Bytes;

use crate::entity::actor::TurnGuard;
use crate::entity::answer::QueuedWrite;
use crate::entity::change::EntityChange;
use crate::entity::instance::LiveInstance;
use crate::entity::runner::Runner;
use crate::request::{Request, SentBy};
use stead_common::telemetry::{TypeLabels, WorkflowLabels};
use stead_common::trace::Trace;
use stead_common::{Address, Status, clock};
use stead_journal::{EntityWrite, Journal};
use stead_registry::Service;
use stead_registry::kind::workflow::{self, WorkflowNews, WorkflowTurn};
use stead_registry::output::OutputEntry;

impl Runner {
    /// The status of a stuck workflow says so, and a START does not show the run of another caller.
    pub(super) fn workflow_replied(
        &self,
        guard: &TurnGuard,
        live: &LiveInstance,
        request: &Request,
        reply: &mut Bytes,
    ) -> Result<(), Status> {
        if self.crashes.stuck.contains(&guard.actor.address, live.fence)
            && let Some(with_crash) = workflow::with_crash(&request.method, reply)
        {
            *reply = with_crash;
        }
        if live.service.is_started_by(&request.method)
            && let Some(first) = live.life.workflow.as_ref().and_then(|progress| progress.starter())
        {
            return starts::check_repeated(first, request, &guard.actor.address, reply);
        }
        Ok(())
    }

    pub(super) fn store_workflow(
        &self,
        guard: &TurnGuard,
        live: &mut LiveInstance,
        mut change: EntityChange,
        request: &Request,
        trace: &Trace,
    ) -> QueuedWrite {
        let address = &guard.actor.address;
        self.crashes.stuck.continued(address, &request.sent_by);
        let progress = live.life.workflow.get_or_insert_default();
        let news = WorkflowTurn {
            starter: progress.state().is_none().then(|| starts::starter_of(request)),
            progress,
            life_began: live.life.began,
            lifetime: &live.service.lifetime,
            request_id: &request.request_id,
            is_stuck: self.crashes.stuck.contains(address, live.fence),
        }
        .complete(&mut change.write, &self.registry.live());
        let queued = self.store(guard, live, change, trace);
        if news != WorkflowNews::default() {
            let commit = queued.commit.clone();
            let journal = self.journal.clone();
            let service = live.service.clone();
            let address = address.clone();
            let request_id = request.request_id.clone();
            stead_common::spawn(async move {
                if commit.wait().await.is_ok() {
                    Self::report_workflow(&journal, &service, &address, news, &request_id);
                }
                journal.change_watchers().workflow_stopped(&address);
            });
        }
        queued
    }

    pub(super) fn workflow_crashed(
        &self,
        guard: &TurnGuard,
        live: &mut LiveInstance,
        request: &Request,
    ) {
        if workflow::is_query(&request.method) {
            return;
        }
        let address = &guard.actor.address;
        self.crashes.stuck.crashed(address, live.fence, &request.sent_by);
        let labels = TypeLabels { service: live.service.name.to_arc() };
        self.metrics.workflow_crashes.get_or_create(&labels).inc();
        // Any other command has a caller, who learns of the crash.
        if matches!(request.sent_by, SentBy::Effect(..) | SentBy::Timer(_))
            && let Some(progress) = &mut live.life.workflow
        {
            let mut write =
                EntityWrite::new(address.clone(), live.fence, live.seq, clock::unix_ms());
            workflow::list_as_crashed(&mut write, progress, live.life.began);
            self.append(guard, EntityChange::of_host(write));
        }
    }

    /// Counts and logs what is stored.
    pub(in crate::entity) fn report_workflow(
        journal: &Journal,
        service: &Service,
        address: &Address,
        news: WorkflowNews,
        request_id: &Arc<str>,
    ) {
        let (metrics, name) = (journal.metrics(), service.name.to_arc());
        for warning in news.warnings {
            tracing::warn!(%address, what = warning, request_id = &**request_id, "a workflow needs attention");
            service.output.add(OutputEntry {
                service: name.clone(),
                entity_id: address.id.to_arc(),
                during: "workflow".into(),
                request_id: request_id.clone(),
                text: format!("the workflow {warning}"),
                ..OutputEntry::default()
            });
        }
        metrics
            .workflow_dropped
            .get_or_create(&TypeLabels { service: name.clone() })
            .inc_by(news.dropped);
        news.undone.note(metrics, &address.to_string());
        if let Some(end) = news.end {
            let labels = WorkflowLabels { service: name, state: end.name() };
            metrics.workflow_ends.get_or_create(&labels).inc();
        }
    }
}
