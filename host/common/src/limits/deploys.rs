//! The limits of deployments.

use std::time::Duration;

use super::{KIB, MIB};

pub const MODULE_NAME_BYTES_MAX: usize = 256;
pub const LIVE_MODULES_MAX: usize = 256;
/// Modules that describe themselves at the same time.
pub const MODULES_DESCRIBED_AT_ONCE_MAX: usize = 2;
/// Compiled modules that are kept although they are not live: just uploaded, or live until just
/// now.
pub const IDLE_MODULES_MAX: usize = 4;
pub const DEPLOYMENTS_QUEUED_MAX: usize = 16;
/// Tasks that wait for the next read of the newest revision.
pub const REVISION_FOLLOWERS_QUEUED_MAX: usize = 1_024;
/// If several nodes deploy at the same time, one succeeds and the others try again.
pub const DEPLOYMENT_ATTEMPTS_MAX: u32 = 5;
pub const DEPLOYMENT_NOTE_BYTES_MAX: usize = KIB;
/// The settings of one module, and their names and values together. Each command carries them.
pub const SETTINGS_MAX: usize = 64;
pub const SETTINGS_BYTES_MAX: usize = 8 * KIB;
pub const SETTING_NAME_BYTES_MAX: usize = 64;

/// Journals of each type that a deployment verifies, unless all are asked for.
pub const VERIFY_NEWEST_JOURNALS: usize = 10_000;
/// How long it looks for them.
pub const VERIFY_NEWEST_MAX: Duration = Duration::from_secs(30);
/// Journals of each type that are verified first, however long ago they were written.
pub const VERIFY_JOURNALS_FIRST: usize = 100;
/// Events whose writers are read at a time.
pub const VERIFY_EVENTS_PER_PAGE: usize = 20_000;
/// Journals that are folded in one WebAssembly instance, one after the other.
pub const VERIFY_JOURNALS_PER_INSTANCE_MAX: usize = 256;
/// Journals that wait for a folding thread, and batches of events that wait in one.
pub const VERIFY_QUEUED_MAX: usize = 64;
pub const VERIFY_BATCHES_QUEUED_MAX: usize = 8;
/// Lets everything else come first.
pub const VERIFY_NICE: i32 = 19;
/// The same when a switch waits for the result: about a quarter of a busy processor.
pub const VERIFY_URGENT_NICE: i32 = 5;
/// The part of its time for which a thread folds journals while the node is busy, and its shortest rest.
pub const VERIFY_SHARE_MIN: f64 = 0.07;
pub const VERIFY_REST_MIN: Duration = Duration::from_millis(1);
/// Its longest rest, after which it sees that it is not needed any more.
pub const VERIFY_REST_MAX: Duration = Duration::from_secs(1);
/// Journals that another node is asked to fold at once, and those that wait for it.
pub const VERIFY_ASKED_MAX: usize = 500;
pub const VERIFY_WAITING_MAX: usize = 2_000;
/// How long another node takes journals of such a part, how long it may take to answer, and how long the node that was
/// asked for the verification folds its journals if it does not.
pub const VERIFY_PART_MAX: Duration = Duration::from_secs(3);
pub const VERIFY_ANSWER_MAX: Duration = Duration::from_secs(30);
pub const VERIFY_SILENT_FOR: Duration = Duration::from_secs(10);
/// Verifications that run on a node, those of rollbacks aside, and those that it remembers.
pub const VERIFICATIONS_AT_ONCE_MAX: usize = 8;
pub const VERIFICATIONS_REMEMBERED_MAX: usize = 8;
/// The name of who asks for one.
pub const VERIFY_ASKER_BYTES_MAX: usize = 128;
/// Unreadable journals that a report names.
pub const VERIFY_NAMED_MAX: usize = 20;
/// How often the journals are verified again that were written meanwhile, before the switch.
pub const VERIFY_ROUNDS_MAX: usize = 4;
/// The switch follows when so few were written.
pub const VERIFY_WRITTEN_FEW: usize = 100;
/// How long a verification counts for the deployment that follows it.
pub const VERIFY_VALID_FOR: Duration = Duration::from_secs(600);
pub const VERIFY_KEPT_MAX: usize = 16;
/// How often the progress of a verification is told.
pub const VERIFY_PROGRESS_EVERY: Duration = Duration::from_millis(250);

pub const ROLLOUT_STEPS_MAX: usize = 16;
/// How long a step of a canary takes.
pub const ROLLOUT_STEP_MIN: Duration = Duration::from_secs(1);
pub const ROLLOUT_STEP_MAX: Duration = Duration::from_secs(30 * 86_400);
/// How often a node looks whether a canary is worse, or its next step is due.
pub const ROLLOUT_CHECKED_EVERY: Duration = Duration::from_secs(1);
/// Entities of each share whose commands a node remembers to compare the shares.
pub const CANARY_ENTITIES_MAX: usize = 16_384;
/// The probability with which a canary that is as good as the old code is undone.
pub const CANARY_FALSE_ALARMS_MAX: f64 = 0.01;
/// The shares are compared when a canary has had so many commands, and each time these have grown by half.
pub const CANARY_COMMANDS_FIRST: u64 = 10;
/// A canary may be slower by this factor, however sure that is.
pub const CANARY_SLOWER_MAX: f64 = 1.25;
/// Nor does it count if a command takes less than this longer: the network and the commit hide that from callers.
pub const CANARY_SLOWER_NOTICED: Duration = Duration::from_millis(1);

/// Commands that wait to be repeated with new code. Others are left out.
pub const SHADOW_QUEUED_MAX: usize = 8_192;
pub const SHADOW_QUEUED_BYTES_MAX: usize = 64 * MIB;
/// How long commands gather in an empty queue, so that the thread of a shadow does not wake up for each.
pub const SHADOW_GATHERS_FOR: Duration = Duration::from_millis(10);
/// Entities that a shadow keeps in memory, and their linear memory.
pub const SHADOW_ENTITIES_MAX: usize = 512;
pub const SHADOW_MEMORY_BYTES_MAX: usize = 256 * MIB;
/// Up to so many commands in `VERIFY_PROGRESS_EVERY`, which is 1,000 a second, a shadow compares all of them.
pub const SHADOW_QUIET_COMMANDS_MAX: u64 = 250;
/// Above it, the entities are divided into so many samples, and each has its turn for this long.
pub const SHADOW_SAMPLES: u64 = 10;
pub const SHADOW_SAMPLE_LASTS: Duration = Duration::from_secs(10);
/// The part of a busy node's processor time that the thread of a shadow may take.
pub const SHADOW_SHARE_MAX: f64 = 0.05;
/// How long a shadow waits for events that are on their way to the journal.
pub const SHADOW_EVENTS_WAIT_MAX: Duration = Duration::from_millis(500);
pub const SHADOW_MAX: Duration = Duration::from_secs(86_400);
pub const SHADOW_DEFAULT: Duration = Duration::from_secs(60);
/// Differences that a report shows of each method.
pub const SHADOW_SHOWN_MAX: usize = 3;
pub const SHADOW_IGNORED_MAX: usize = 64;
/// Release ca77ce74 loads no larger module.
pub const OLDER_MODULE_BYTES_MAX: u64 = 32 * super::MIB as u64;
