//! Revisions, and the live services.

use std::collections::HashMap;

use prost::Message as _;
use stead_proto::admin::v1 as api;
use stead_proto::time;

use crate::entities::crash_report;
use crate::errors::{from_deploy, from_store};
use crate::{Admin, page, verify};
use stead_common::{Digest, Message, Revision, Status};
use stead_journal::ModuleRecord;
use stead_registry::deploy::messages::{deploy_request, deploy_response, grants, rule};
use stead_registry::{Allowed, DeployError, Service, describe_service};

impl Admin {
    pub(crate) async fn deploy(
        &self,
        request: api::DeployRequest,
    ) -> Result<api::DeployResponse, Status> {
        let (scope, asked_by) = (verify::scope(request.verify()), request.asked_by.clone());
        let request = deploy_request(request)?;
        let unconnected = self.topics.check_grants(&request);
        let unconnected = unconnected.map_err(|error| self.with_live(from_deploy(error)))?;
        let is_plan = request.plan;
        let plan = self.verifier.deploy(request, scope, asked_by).await;
        let mut plan = plan.map_err(|error| self.with_live(from_deploy(error)))?;
        plan.warnings.extend(unconnected);
        if !is_plan {
            plan.warnings.extend(self.await_others(plan.revision).await);
        }
        Ok(deploy_response(plan))
    }

    /// Adds what is live to the reason why a revision was not made.
    pub(crate) fn with_live(&self, mut status: Status) -> Status {
        let live = self.registry.live();
        status.message = format!("{}\n{}", status.message, live.told());
        let detail = api::LiveRevision { revision: live.revision.0 };
        status.details.push(Message::new(api::LiveRevision::TYPE_NAME, detail.encode_to_vec()));
        status
    }

    pub(crate) async fn roll_back(
        &self,
        request: api::RollBackRequest,
    ) -> Result<api::RollBackResponse, Status> {
        let to = Some(Revision(request.revision)).filter(|revision| revision.0 > 0);
        let rules = request.allow.iter().map(|name| rule(name)).collect::<Result<_, _>>()?;
        let plan =
            self.verifier.roll_back(to, Allowed::new(rules, request.force), request.asked_by);
        let mut plan = plan.await.map_err(|error| self.with_live(from_rollback(error)))?;
        plan.warnings.extend(self.await_others(plan.revision).await);
        let api::DeployResponse { revision, changes, notes, .. } = deploy_response(plan);
        Ok(api::RollBackResponse { revision, changes, notes })
    }

    pub(crate) async fn list_revisions(
        &self,
        request: api::ListRevisionsRequest,
    ) -> Result<api::ListRevisionsResponse, Status> {
        let size = page::size(request.page_size)?;
        let below = match request.page_token.as_str() {
            "" => u64::MAX,
            token => token.parse().map_err(|_| page::foreign_token())?,
        };
        let live = self.registry.live().revision;
        let known = self.uploaded_modules().await?;
        let mut records = self.registry.revisions().await.map_err(from_deploy)?;
        records.retain(|record| record.revision.0 < below);
        records.sort_unstable_by_key(|record| std::cmp::Reverse(record.revision));
        let more = records.len() > size;
        records.truncate(size);
        let last = records.last().map(|record| record.revision.to_string());
        let revisions = records.into_iter().map(|record| api::Revision {
            revision: record.revision.0,
            live: record.revision == live,
            create_time: Some(time::timestamp(record.created_at_ms)),
            note: record.note,
            grants: grants(&record.grants),
            modules: record.modules.iter().map(|digest| module(digest, &known)).collect(),
            canary_percent: record.rollout.as_ref().map_or(0, |it| it.percent().into()),
            canary_modules: {
                let new = record.rollout.iter().flat_map(|rollout| &rollout.modules);
                let new = new.filter(|digest| !record.modules.contains(digest));
                new.map(|digest| module(digest, &known)).collect()
            },
        });
        Ok(api::ListRevisionsResponse {
            revisions: revisions.collect(),
            next_page_token: last.filter(|_| more).unwrap_or_default(),
        })
    }

    pub(crate) async fn list_services(&self) -> Result<api::ListServicesResponse, Status> {
        let live = self.registry.live();
        let mut broken_modules = Vec::new();
        if !live.broken.is_empty() {
            let known = self.uploaded_modules().await?;
            for (digest, reason) in &live.broken {
                let api::Module { digest, name, .. } = module(digest, &known);
                broken_modules.push(api::BrokenModule { digest, name, reason: reason.clone() });
            }
        }
        let folders = live
            .modules
            .iter()
            .filter_map(|it| Some(it.files.as_ref()?.describe(it.digest, &it.name)));
        Ok(api::ListServicesResponse {
            revision: live.revision.0,
            services: live.services.values().map(|service| self.described(service)).collect(),
            broken_modules,
            static_folders: folders.collect(),
        })
    }

    async fn uploaded_modules(&self) -> Result<HashMap<Digest, ModuleRecord>, Status> {
        let records = self.journal.modules().await.map_err(from_store)?;
        Ok(records.into_iter().map(|record| (record.digest, record)).collect())
    }

    fn described(&self, service: &Service) -> api::Service {
        let crash = self.actions.crash(service.name.as_str());
        api::Service { last_crash: crash.map(crash_report), ..describe_service(service) }
    }
}

/// The advice at the end of a report is for a deploy, which has other flags.
fn from_rollback(error: DeployError) -> Status {
    let mut status = from_deploy(error);
    if let Some((report, _)) = status.message.split_once("\nhave it accept") {
        status.message =
            format!("{report}\ndeploy code that reads all of it; --force rolls back all the same");
    }
    status
}

fn module(digest: &Digest, known: &HashMap<Digest, ModuleRecord>) -> api::Module {
    let record = known.get(digest);
    api::Module {
        digest: digest.to_string(),
        name: record.map(|record| record.name.clone()).unwrap_or_default(),
        bytes: record.map_or(0, |record| record.bytes),
        upload_time: record.map(|record| time::timestamp(record.uploaded_at_ms)),
    }
}
