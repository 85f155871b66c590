//! The limits of this crate. A name ends with its unit.

use std::time::Duration;

pub use stead_common::limits::*;

// Modules and their compilation.
/// The interpreter of a scripting language takes a minute of processor time. On a busy machine, that
/// may take much longer.
pub const COMPILE_CPU_SECONDS_MAX: u64 = 300;
pub const COMPILE_WALL_MAX: Duration = Duration::from_secs(1_800);
/// Lowers the priority of the compiler below that of calls. It still gets about a quarter of a busy processor.
pub const COMPILE_NICE: i32 = 5;
pub const COMPILED_BYTES_MAX: usize = 512 * MIB;
pub const COMPILED_CACHE_BYTES_MAX: u64 = 2 * 1024 * MIB as u64;
/// Compiled functions that are kept for later modules.
pub const FUNCTION_CACHE_BYTES_MAX: usize = 256 * MIB;
/// Smaller modules compile faster than these functions are read.
pub const FUNCTION_CACHE_MODULE_BYTES_MIN: usize = MIB;
/// The cache is written again if the new functions of a module are more than this part of the known ones.
pub const FUNCTION_CACHE_NEWS_PART: usize = 16;
/// Larger modules wait only for each other.
pub const MODULE_SMALL_BYTES_MAX: usize = 2 * MIB;
pub const VALIDATE_WALL_MAX: Duration = Duration::from_secs(120);
pub const COMPILE_REPORT_BYTES_MAX: usize = 4 * KIB;
pub const COMPONENT_NESTING_MAX: usize = 16;
pub const COMPONENT_ITEMS_MAX: usize = 50_000;
pub const COMPONENT_TYPE_NESTING_MAX: usize = 200;
pub const COMPONENT_TYPE_FIELDS_MAX: usize = 2_000;
pub const CORE_MODULES_MAX: usize = 64;
pub const CORE_FUNCTIONS_MAX: usize = 200_000;
pub const CORE_FUNCTION_BYTES_MAX: usize = 2 * MIB;
pub const CORE_TYPES_MAX: usize = 50_000;
pub const CORE_ITEMS_MAX: usize = 200_000;
pub const CORE_BRANCH_TABLE_MAX: usize = 20_000;

// Instances.
pub const EPOCH_TICK: Duration = Duration::from_millis(2);
pub const EPOCH_TICKS_AFTER_CALL: usize = 3;
/// The longest time between two ticks while no guest runs.
pub const EPOCH_REST_MAX: Duration = Duration::from_millis(100);
/// The processor time that an HTTP handler gets for its request's body, beyond its deadline.
pub const HANDLER_TIME_PER_BODY_MIB: Duration = Duration::from_secs(1);
pub const HANDLER_TIME_FOR_BODY_MAX: Duration = Duration::from_secs(16);
pub const GUEST_STACK_BYTES: usize = 512 * KIB;
/// The stack of a call that may wait for the host. The host's functions use what the guest leaves.
/// Only touched pages take memory.
pub const FIBER_STACK_BYTES: usize = GUEST_STACK_BYTES + 512 * KIB;
/// For each service of actions or views: idle instances, and calls that run at the same time.
pub const INSTANCES_IDLE_MAX: usize = 64;
pub const INSTANCES_AT_ONCE_MAX: usize = 1_000;
/// One part in so many of a handler's memory is kept free of the uploads of any one address.
pub const POOL_RESERVE_PART: usize = 4;
/// A larger instance is reused only if it can grow as much again, and memory is not short.
pub const IDLE_INSTANCE_BYTES_MAX: usize = 8 * MIB;
/// A pool keeps no larger one if its idle instances would then take more.
pub const IDLE_POOL_BYTES_MAX: usize = 512 * MIB;
/// The log says it once when a pool has dropped so many instances for their size.
pub const OUTGROWN_INSTANCES_TOLD_AT: usize = 3;
pub const GUEST_TABLES_MAX: usize = 8;
/// Go puts each function into its table: with `net/http`, that has 14,000 elements.
pub const GUEST_TABLE_ELEMENTS_MAX: usize = 50_000;
pub const GUEST_MEMORIES_MAX: usize = 8;
pub const GUEST_CORE_INSTANCES_MAX: usize = 64;
pub const GUEST_RESOURCES_MAX: usize = 1_000;
pub const GUEST_HOSTCALL_BYTES_MAX: usize = 4 * MIB;
pub const GUEST_RANDOM_BYTES_PER_CALL_MAX: usize = 64 * KIB;
/// What a function prints: the end of it is kept, for each call.
pub const GUEST_OUTPUT_BYTES_MAX: usize = 16 * KIB;
/// The end of the text that says why a function crashed.
pub const GUEST_CRASH_TEXT_BYTES_MAX: usize = 4 * KIB;
/// The two sizes of slots in the arena. A linear memory grows in place until it fills its slot.
pub const GUEST_SMALL_SLOT_BYTES: usize = 256 * KIB;
pub const GUEST_SLOT_BYTES: usize = 2 * MIB;
/// Slots beyond the entities in memory: for those that are being activated, and for instances with
/// several memories.
pub const GUEST_SLOTS_HEADROOM: usize = 2_048;
/// Linear memories that outgrew a large slot, each in a mapping of its own. The kernel allows a
/// process 65,530 mappings.
pub const GUEST_MAPPINGS_MAX: usize = 32_768;
/// Linear memories with guard regions. They take a quarter of the address space of x86-64.
pub const GUARDED_MEMORIES_MAX: usize = 8_192;
/// After a module could not be compiled to do without guard regions.
pub const CHECKED_COMPILE_BACKOFF: Duration = Duration::from_secs(30);
pub const GUEST_BACKTRACE_BYTES_MAX: usize = 4 * KIB;
pub const GUEST_BACKTRACE_FRAMES_MAX: usize = 32;
pub const GUEST_WASI_RESOURCES_MAX: usize = 1_000;
/// Calls that outlive two ticks of the epoch clock, and so need a thread of their own: of one
/// service, and of all. Each service may have the last number even if all others take up the rest.
pub const LONG_CALLS_PER_SERVICE_MAX: usize = 64;
pub const LONG_CALLS_MAX: usize = 256;
pub const LONG_CALLS_GUARANTEED: usize = 8;
/// A call is slow if it keeps a worker for so much processor time. Its service then counts as slow for a while.
pub const SLOW_CALL: Duration = Duration::from_micros(1_500);
pub const SLOW_SERVICE_FOR: Duration = Duration::from_millis(100);
/// After a call that looked slow, a thread measures the processor time of so many calls.
pub const SLOW_CALLS_MEASURED: u8 = 64;
/// A long call keeps its processor until it has had this much more of it than one that waits.
pub const LONG_CALL_LEAD: Duration = Duration::from_millis(10);
/// The processor time that a service has ahead of others after it made no long calls for a while.
pub const LONG_CALL_CREDIT: Duration = Duration::from_millis(100);
/// How long a long call waits for a processor before it fails.
pub const LONG_CALL_WAIT_MAX: Duration = Duration::from_secs(60);
/// At this many ticks, a long call sleeps so that another thread can take over its tokio worker:
/// for the step times the number of ticks so far.
pub const WORKER_OFFERS: u32 = 6;
pub const WORKER_OFFER_STEP: Duration = Duration::from_micros(500);
/// Requests that an action sends: the time to connect, to the first byte and between bytes; the bytes
/// of each body and of its headers; and the open requests of a module.
pub const HTTP_TIMEOUT_MAX: Duration = Duration::from_secs(30);
pub const HTTP_BODY_BYTES_MAX: usize = 16 * MIB;
pub const HTTP_FIELDS_BYTES_MAX: usize = 64 * KIB;
pub const HTTP_REQUESTS_AT_ONCE_MAX: usize = 256;
/// Bodies that the host holds for `stead:function/http`, of all modules together.
pub const HTTP_BODIES_BYTES_MAX: usize = 256 * MIB;

// The reserve of an entity at its limits. Parts are parts of its limit of memory.
/// An entity is nearly full if less than this part is left.
pub const NEARLY_FULL_PART: usize = 4;
/// With the reserve, a load has so many times the memory, and each event so many times the deadline of a command.
pub const RESERVE_MEMORY_FACTOR: usize = 2;
pub const RESERVE_DEADLINE_FACTOR: u32 = 4;
/// Beyond the limit, the memory grows only for types of events that have taken at most this part.
pub const RESERVE_EVENT_TYPE_PART: usize = 8;
/// Further types of events count as if they had taken their part.
pub const RESERVE_EVENT_TYPES_MAX: usize = 256;
/// An entity that exceeds its limit by more than this part stores no event.
pub const RESERVE_WRITES_PART: usize = 2;
/// A deploy's verification grants less than a load: this part beyond the limit, and so many times the deadline.
pub const RESERVE_VERIFIED_PART: usize = 4;
pub const RESERVE_VERIFIED_DEADLINE_FACTOR: u32 = 2;

// What a guest may return.
pub const TYPE_NAME_BYTES_MAX: usize = 256;
/// Has room for a reply that a workflow stores, and for the events that follow from it.
pub const EVENTS_BYTES_PER_COMMAND_MAX: usize = 6 * MIB;
/// Headers and trailers of an answer together. Clients accept 8 KiB, and the status needs some.
pub const ANSWER_METADATA_ENTRIES_MAX: usize = 64;
pub const ANSWER_METADATA_BYTES_MAX: usize = 4 * KIB;
pub const REJECTION_DETAILS_MAX: usize = 16;
pub const EFFECTS_PER_COMMAND_MAX: usize = 1_000;
/// The calls that one command names with `together`, and their names, requests and metadata in all.
pub const TOGETHER_CALLS_MAX: usize = 128;
pub const TOGETHER_CALL_BYTES_MAX: usize = 4 * MIB;
pub const TIMER_NAME_BYTES_MAX: usize = 256;
pub const TIMER_EVERY_MS_MIN: u64 = 100;
/// All parts of the answer to one command.
pub const ANSWER_BYTES_MAX: usize = REPLY_BYTES_MAX + EVENTS_BYTES_PER_COMMAND_MAX + MIB;
/// The calls that one command makes for connections, and the bytes that it sends and attaches. A broadcast counts once.
pub const CONNECTION_CALLS_MAX: usize = 10_000;
pub const CONNECTION_CALL_BYTES_MAX: usize = 4 * MIB;
/// What an entity attaches to one connection.
pub const ATTACHMENT_BYTES_MAX: usize = 2 * KIB;
/// The reason with which an entity closes a connection is clipped to this.
pub const CLOSE_REASON_BYTES_MAX: usize = 4 * KIB;

// The data of replicated entities.
/// Keys or elements that a function reads at once.
pub const DATA_READ_BYTES_MAX: usize = MIB;

// Outgoing requests and the tasks of actions.
/// How long the head of a request of `wasi:http` waits to learn whether the request has a body.
pub const HTTP_BODY_BEGINS_MAX: Duration = Duration::from_secs(1);
/// The host gathers the writes of a handler of `wasi:http` until they have this size.
pub const WASI_RESPONSE_GATHERED_BYTES_MAX: usize = 256 * KIB;
/// The URL of `ctx.fetch`.
pub const HTTP_URL_BYTES_MAX: usize = 64 * 1_024;
/// The longest wait for the head of a streamed response, and for each piece. A language model may think for minutes.
pub const HTTP_STREAM_PAUSE_MAX: Duration = Duration::from_secs(300);
/// One piece of a streamed response.
pub const HTTP_PIECE_BYTES_MAX: usize = 64 * 1_024;
/// The part of a streamed response that the host reads before the action asks for it.
pub const HTTP_READ_AHEAD_BYTES_MAX: usize = 128 * 1_024;
/// How long a request waits for its turn while the action reads none of the bodies that keep it waiting.
pub const HTTP_UNREAD_WAIT_MAX: Duration = Duration::from_secs(2);
/// The tasks of one call of an action whose results it has not taken.
pub const ACTION_TASKS_MAX: usize = 16_384;
/// What the host holds for the tasks of one call: messages, request bodies, results and unread pieces.
pub const ACTION_TASKS_BYTES_MAX: usize = 64 * 1_024 * 1_024;
/// So much is never refused, so that the downloads of one module do not fail the calls of another.
pub const ACTION_TASKS_BYTES_ASSURED: usize = 256 * 1024;
/// What a task, a body or a piece counts beside its data.
pub const ACTION_TASK_OVERHEAD_BYTES: usize = 1_024;

// The memory of instances and of the compiler.
/// What an instance takes of the host's own memory before its first call: globals, references to
/// functions, element segments and so on, of all its core instances.
pub const GUEST_FOOTPRINT_BYTES_MAX: usize = 256 * MIB;
/// An instance that holds more handles than this, beside one for each entity, counts as if it held
/// as many as it may.
pub const GUEST_HANDLES_FEW: usize = 64;
/// Initial data of a memory from this size on is an image, whose pages all instances share.
pub const IMAGE_BYTES_MIN: usize = 4 * MIB;
/// Initial data with more segments is copied by the host, and not by compiled code.
pub const COMPILED_SEGMENTS_MAX: usize = 64;
/// Segments that are at most so far apart are copied as one.
pub const SEGMENT_GAP_BYTES_MAX: usize = 128;
/// An image with the gaps in its data, by itself and as a multiple of that data.
pub const IMAGE_SPAN_BYTES_MAX: usize = 512 * MIB;
pub const IMAGE_SPAN_FACTOR_MAX: usize = 16;
/// The pages of an image that an instance has written are counted again when it has run for so many times as long as
/// the last count took, or for the second limit.
pub const IMAGE_COUNT_REST: u32 = 50;
pub const IMAGE_COUNT_REST_MAX: Duration = Duration::from_millis(100);
/// Idle instances of all pools take at most this part of the memory budget, beside one for each pool.
pub const IDLE_INSTANCES_MEMORY_PART: usize = 4;
/// The compiler starts a thread for each processor, but at most one for so much of its memory.
pub const COMPILE_THREAD_BYTES: u64 = 256 * MIB as u64;
/// The events that an entity in memory keeps for its twin, unless its snapshot is larger.
pub const TRAIL_BYTES_MAX: usize = MIB;
/// Checks of single commands take at most one part in so many of the time, for each service.
pub const TWIN_REST: u32 = 100;
/// They may take so long in one go.
pub const TWIN_BURST: Duration = Duration::from_secs(1);
/// A strict host reports so many slips of a module, each with so many bytes.
pub const SLIPS_REPORTED_MAX: usize = 200;
pub const SLIP_BYTES_MAX: usize = KIB;

// Faults that actions pass on.
/// An instance of an action remembers so many faults that it got, each by the first bytes of its message.
pub const FAULTS_NOTED_MAX: usize = 32;
pub const FAULT_NOTED_BYTES_MAX: usize = 256;
/// The log names so many of the targets whose calls an action has cancelled.
pub const CANCELLED_NAMED_MAX: usize = 8;

// One command of a workflow.
pub const WORKFLOW_EVENTS_PER_COMMAND_MAX: usize = 1_024;
/// Timers that it sets or cancels.
pub const WORKFLOW_TIMER_CHANGES_MAX: usize = 12_000;
