//! The basis of all other crates of the host: ids, errors, configuration, limits, time and metrics.
//! It does no I/O, except that it reads the configuration, writes the log and asks the operating system about itself.

pub mod account;
pub mod backoff;
pub mod broker;
pub mod budget;
mod call_chain;
mod claims;
pub mod clock;
pub mod config;
pub mod failure_rule;
mod fair_budget;
mod fair_permits;
mod grant;
pub mod id;
mod in_flight;
pub mod limits;
pub mod log;
pub mod message;
pub mod names;
pub mod os;
pub mod random;
mod repeater;
mod retry_info;
mod rollout;
mod settings;
pub mod signals;
pub mod small_limits;
pub mod status;
mod task;
pub mod telemetry;
pub mod test_hooks;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod text;
pub mod text_file;
mod throttle;
pub mod tls;
pub mod trace;
pub mod url;

pub use backoff::{backoff, jittered};
pub use call_chain::CallChain;
pub use claims::{CLAIM, claims_as_metadata};
pub use failure_rule::Verdict;
pub use fair_budget::{FairBudget, FairReservation};
pub use fair_permits::{FairPermit, FairPermits, PoolSizes, has_share};
pub use grant::{Grants, ModuleGrants, Origin, check_secret_name};
pub use id::{
    Address, Digest, EntityId, Epoch, Fence, Incarnation, JournalName, NodeId, Revision, Seq,
    ServiceName, Shard,
};
pub use in_flight::{InFlight, InFlightPermit, wait_until};
pub use message::Message;
pub use repeater::Repeater;
pub use rollout::{Rollout, RolloutSteps};
pub use settings::{ModuleSettings, SETTING};
pub use status::{Code, FailureOrigin, Status};
pub use task::{essential, spawn, spawn_essential, spawn_supervised, supervise, task_failed};
pub use throttle::LogThrottle;
