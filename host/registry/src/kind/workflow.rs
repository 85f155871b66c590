//! Workflows: event-sourced entities whose effects may ask for their results. A result comes back
//! as a command that only the host sends.
//!
//! The SDK writes the events. The host writes one itself only to terminate a workflow whose code cannot, and to record
//! the retry of a workflow that has crashed.

mod children;
mod events;
mod failing_steps;
mod markers;
mod parents;
mod progress;
mod rows;
mod runs;
mod starter;
mod status;
mod undone_work;
mod writes;

use crate::{Method, descriptor};

pub use children::{after_rejection, has_started_child, note_lost_result, work_of_step};
pub use events::{
    commands, has_hosts_fields, is_of_workflow, is_terminated, retried, stops_steps, terminated,
};
pub use failing_steps::find;
pub use markers::replayed_markers;
pub use parents::needed_children;
pub use progress::{WorkflowNews, WorkflowProgress};
pub use rows::{
    PresentRun, StepFate, is_listed, is_withdrawn, listed, may_compensate, present_run,
    schedule_request_id, step_fate,
};
pub use runs::{first_kept_run, trimmed_runs};
pub use starter::Starter;
pub use status::{
    end_at, ended_run, ended_status, is_end, undone_by_erasure, why_gone, with_crash,
};
pub use undone_work::UndoneWork;
pub(super) use writes::add_life_to_key;
pub use writes::{WorkflowTurn, list_as_crashed};

/// In the metadata of a call of a `(stead.until_ended)` method: the caller waits for the end separately, or not at all.
pub const WITHOUT_WAIT: &str = "stead-without-wait";

/// What an operator does about the steps of a workflow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepAct {
    Retry,
    Skip,
    Resume,
}

/// Whether a command of this method leaves the workflow's code where it is.
pub fn is_query(method: &Method) -> bool {
    // The host's own methods borrow the descriptor of another.
    *method.name == *method.descriptor.name() && descriptor::is_workflow_query(&method.descriptor)
}
