//! Arguments of `stead consumers ..` and `stead dead-letters ..`.

use clap::{Args, Subcommand};
use stead_proto::admin::v1::MoveSubscriptionRequest;
use stead_proto::admin::v1::move_subscription_request::To;
use stead_proto::time::timestamp;

use super::AdminPort;

#[derive(Debug, Subcommand)]
pub enum ConsumersCommand {
    /// Show the progress of each consumer group and view, and the events that fail.
    #[command(
        after_help = "JSON: {consumers: [{group, journal, service, view, serving, waiting_reason, behind, topic, position, dead_letters, gaps, audit: {checked, entities}, laggards: [{entity_id, seq, delayed, tries, error, next_try_time}], more_laggards}]}"
    )]
    List(AdminPort),
    /// Move a group to the beginning of its journal, or to the end.
    Reset(ConsumersResetArgs),
    /// Move a subscription in its broker's topic, to skip messages or to read them again. The host logs it.
    Move(ConsumersMoveArgs),
    /// Have a group skip an event that it cannot consume. The host logs it.
    Skip(ConsumersSkipArgs),
    /// Delete the position of a retired group, or the rows of a retired view.
    Delete(ConsumersDeleteArgs),
    /// Stop reporting the events or messages that a group has missed so far. The host logs it.
    AcceptGaps(ConsumersAcceptGapsArgs),
}

#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  stead consumers accept-gaps shopping-cart/hot-items\n\nJSON: {group, gaps}"
)]
pub struct ConsumersAcceptGapsArgs {
    /// A group or view, as shown by `stead consumers list` with the state `incomplete`.
    #[arg(value_name = "GROUP")]
    pub group: String,

    #[command(flatten)]
    pub port: AdminPort,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  stead consumers reset shopping-cart/hot-items --from beginning --yes\n\nJSON: {group, from}"
)]
pub struct ConsumersResetArgs {
    /// JOURNAL/GROUP, as shown by `stead consumers list`.
    #[arg(value_name = "GROUP")]
    pub group: String,

    /// Consume every event again (beginning), or only new ones (now).
    #[arg(long, value_enum)]
    pub from: ConsumeFrom,

    /// Do not ask for confirmation.
    #[arg(long)]
    pub yes: bool,

    #[command(flatten)]
    pub port: AdminPort,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  stead consumers move topic:orders/shop --to 2026-05-01T08:00:00Z\n  stead consumers move topic:orders/shop --to 0:1500,3:980 --yes\n\nJSON: {group, previous_position, position}"
)]
pub struct ConsumersMoveArgs {
    /// topic:TOPIC/GROUP, as shown by `stead consumers list`.
    #[arg(value_name = "SUBSCRIPTION")]
    pub group: String,

    /// The next message: beginning, end, broker (where the group stands there), stored (Stead's own offsets), a time with its zone, or PARTITION:OFFSET,.. A number alone is for partition 0, or a sequence number of NATS.
    #[arg(long, value_name = "POSITION", value_parser = move_target)]
    pub to: MoveSubscriptionRequest,

    /// Do not ask for confirmation.
    #[arg(long)]
    pub yes: bool,

    #[command(flatten)]
    pub port: AdminPort,
}

fn move_target(text: &str) -> Result<MoveSubscriptionRequest, String> {
    let (text, mut request) =
        (text.trim().to_ascii_uppercase(), MoveSubscriptionRequest::default());
    if let Some(to) = To::from_str_name(&text).or((text == "NOW").then_some(To::End)) {
        request.to = to.into();
    } else if let Ok(time) = text.parse::<jiff::Timestamp>() {
        request.time = Some(timestamp(time.as_millisecond().try_into().unwrap_or(0)));
    } else {
        for part in text.split(',') {
            let (partition, offset) = part.split_once(':').unwrap_or(("0", part));
            let (Ok(partition), Ok(offset)) =
                (partition.trim().parse::<i32>(), offset.trim().parse())
            else {
                return Err("write beginning, end, broker, stored, a time with its zone such as 2026-05-01T08:00:00Z, or \
                            offsets such as 0:1500,3:980"
                    .into());
            };
            if request.offsets.insert(partition, offset).is_some() {
                return Err(format!(
                    "partition {partition} has two offsets; write each as PARTITION:OFFSET"
                ));
            }
        }
    }
    Ok(request)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum ConsumeFrom {
    Beginning,
    Now,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  stead consumers skip shopping-cart/hot-items ada 7 --yes\n\nJSON: {group, entity_id, seq}"
)]
pub struct ConsumersSkipArgs {
    /// JOURNAL/GROUP, as shown by `stead consumers list`.
    #[arg(value_name = "GROUP")]
    pub group: String,

    /// Id of the entity whose event fails.
    #[arg(value_name = "ENTITY_ID")]
    pub entity_id: String,

    /// Number of the event.
    #[arg(value_name = "SEQ")]
    pub seq: u64,

    /// Do not ask for confirmation.
    #[arg(long)]
    pub yes: bool,

    #[command(flatten)]
    pub port: AdminPort,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  stead consumers delete shopping-cart/hot-items --yes\n\nJSON: {group}"
)]
pub struct ConsumersDeleteArgs {
    /// JOURNAL/GROUP, as shown by `stead consumers list` with the state `retired`. Or a subscription that should go on where
    /// its group stands in Kafka, beyond messages that it has not read.
    #[arg(value_name = "GROUP")]
    pub group: String,

    /// Do not ask for confirmation.
    #[arg(long)]
    pub yes: bool,

    #[command(flatten)]
    pub port: AdminPort,
}

#[derive(Debug, Subcommand)]
pub enum DeadLettersCommand {
    /// List the dead letters, oldest first.
    List(DeadLettersListArgs),
    /// Try a dead letter again now, or all of them.
    Retry(DeadLetterArgs),
    /// Delete a dead letter, or all of them: the call is never made.
    Drop(DeadLetterArgs),
}

#[derive(Debug, Args)]
#[command(
    after_help = "JSON: {dead_letters: [{id, journal, entity_id, service, method, payload_bytes, create_time, tries, error, next_try_time, dead_letter}], next_page_token}"
)]
pub struct DeadLettersListArgs {
    /// Maximum number of dead letters to list.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    pub limit: u32,

    /// Token from an earlier list, to continue after it.
    #[arg(long, value_name = "TOKEN", default_value = "")]
    pub page_token: String,

    #[command(flatten)]
    pub port: AdminPort,
}

#[derive(Debug, Args)]
#[command(after_help = "JSON: {id}; with --all: {matched, changed, unchanged}")]
pub struct DeadLetterArgs {
    /// Id of the dead letter, as shown by `stead dead-letters list`.
    #[arg(value_name = "ID", required_unless_present = "all")]
    pub id: Option<String>,

    /// All dead letters that exist now, oldest first.
    #[arg(long, conflicts_with = "id")]
    pub all: bool,

    /// With --all: only count the dead letters.
    #[arg(long, conflicts_with = "id")]
    pub dry_run: bool,

    /// With --all: do not ask before dropping.
    #[arg(long)]
    pub yes: bool,

    #[command(flatten)]
    pub port: AdminPort,
}
