//! The closed WASI 0.2: language runtimes import it, but it leads nowhere.
//!
//! There are no files, sockets, environment variables or arguments. Standard input is empty, and
//! what a guest prints is its [output](crate::output).
//!
//! wasmtime-wasi has most of this already. The host replaces four parts of it:
//!
//! - Clocks and random numbers follow from the command, so that a guest computes the same each
//!   time. Only the clock of an action runs. Random numbers have a limit for each call.
//! - Streams and polls ([`io`]). wasmtime-wasi blocks the thread in them, and tokio panics if that
//!   is one of its workers. Here they never block: the streams are always ready, and a guest that
//!   waits for anything else traps, since it would wait for ever.
//! - `exit` is a trap.
//! - Sockets cannot be created. wasmtime-wasi would block the thread for one of UDP.
//!
//! Secret random bytes are computed with SHA-256 from a key of 256 bits, which the process draws from the operating
//! system and never stores.

mod io;
mod log;
mod resources;

use std::collections::HashSet;
use std::sync::LazyLock;
use std::time::Duration;

use sha2::{Digest, Sha256};
use wasmtime::component::{HasData, Linker, Resource, ResourceTable};
use wasmtime_wasi::p2::bindings::cli::exit;
use wasmtime_wasi::p2::bindings::clocks::{monotonic_clock, wall_clock};
use wasmtime_wasi::p2::bindings::random::{insecure, insecure_seed, random};
use wasmtime_wasi::p2::bindings::sockets::network::{ErrorCode, IpAddressFamily};
use wasmtime_wasi::p2::bindings::sync::io::{poll, streams};
use wasmtime_wasi::p2::{DynPollable, Pollable, TcpSocket, UdpSocket, subscribe};
use wasmtime_wasi::{WasiCtx, WasiCtxView, async_trait};
use wasmtime_wasi_http::p2::body::{HostOutgoingBody, StreamContext};

use crate::failure::Interrupt;
use crate::limits;
use crate::wasi::log::{PrintStream, PrintedText};
use crate::wasi::resources::ResourceCount;
use stead_common::{clock, random::SplitMix64, random::mix};

const NANOSECONDS_PER_MILLISECOND: u64 = 1_000_000;
const NANOSECONDS_PER_SECOND: u64 = 1_000_000_000;
/// Keeps these numbers apart from those that an SDK takes from the command's seed.
const STREAM: u64 = u64::from_be_bytes(*b"wasi.ran");

/// Programs make tokens of WASI's random numbers, and the seeds of commands can be guessed.
static KEY: LazyLock<Option<[u8; 32]>> = LazyLock::new(|| {
    let mut key = [0; 32];
    getrandom::fill(&mut key).ok().map(|()| key)
});

/// Every interface that is granted, at any version 0.2.x.
const GRANTED: [&str; 27] = [
    "wasi:cli/environment",
    "wasi:cli/exit",
    "wasi:cli/stderr",
    "wasi:cli/stdin",
    "wasi:cli/stdout",
    "wasi:cli/terminal-input",
    "wasi:cli/terminal-output",
    "wasi:cli/terminal-stderr",
    "wasi:cli/terminal-stdin",
    "wasi:cli/terminal-stdout",
    "wasi:clocks/monotonic-clock",
    "wasi:clocks/wall-clock",
    "wasi:filesystem/preopens",
    "wasi:filesystem/types",
    "wasi:io/error",
    "wasi:io/poll",
    "wasi:io/streams",
    "wasi:random/insecure",
    "wasi:random/insecure-seed",
    "wasi:random/random",
    "wasi:sockets/instance-network",
    "wasi:sockets/ip-name-lookup",
    "wasi:sockets/network",
    "wasi:sockets/tcp",
    "wasi:sockets/tcp-create-socket",
    "wasi:sockets/udp",
    "wasi:sockets/udp-create-socket",
];

pub fn is_granted(import: &str) -> bool {
    import.split_once('@').is_some_and(|(interface, version)| {
        GRANTED.contains(&interface) && version.starts_with("0.2.")
    })
}

/// The WASI state of one store.
pub struct Wasi {
    ctx: WasiCtx,
    table: ResourceTable,
    resources: ResourceCount,
    now_ms: u64,
    /// When the clock showed `now_ms`, if it runs.
    runs_since: Option<clock::Instant>,
    random: SplitMix64,
    /// Whether the random numbers also depend on [`KEY`].
    pub is_secret: bool,
    /// Whether the guest has ever asked for a random number.
    pub has_drawn: bool,
    random_bytes_left: usize,
    /// Pollables of clocks that will not be ready within this call.
    never_ready: HashSet<u32>,
    pub printed: PrintedText,
}

impl Default for Wasi {
    fn default() -> Self {
        Self::with_environment(&[])
    }
}

impl Wasi {
    /// Only a handler of `wasi:http` has variables, because it has no other way to its settings.
    pub fn with_environment(variables: &[(String, String)]) -> Self {
        let printed = PrintedText::default();
        let stream = |is_error| PrintStream { printed: printed.clone(), is_error };
        let mut ctx = WasiCtx::builder();
        ctx.stdout(stream(false)).stderr(stream(true)).envs(variables);
        let mut table = ResourceTable::new();
        table.set_max_capacity(limits::GUEST_WASI_RESOURCES_MAX);
        Self {
            ctx: ctx.build(),
            table,
            resources: ResourceCount::default(),
            now_ms: 0,
            runs_since: None,
            random: SplitMix64::new(0),
            is_secret: false,
            has_drawn: false,
            random_bytes_left: limits::GUEST_RANDOM_BYTES_PER_CALL_MAX,
            never_ready: HashSet::new(),
            printed,
        }
    }

    pub fn view(&mut self) -> WasiCtxView<'_> {
        WasiCtxView { ctx: &mut self.ctx, table: &mut self.table }
    }

    /// Before a function that may make or drop a small resource.
    pub fn note_resources(&mut self) {
        self.resources.note(&mut self.table);
    }

    /// The memory of the resources that the guest holds.
    pub fn resource_bytes(&mut self) -> usize {
        self.resources.bytes(&mut self.table)
    }

    /// Makes the readers of unfinished bodies fail. A body that is only freed looks complete to them.
    pub fn abort_open_bodies(&mut self) {
        for entry in self.table.iter_mut() {
            if let Some(body) = entry.downcast_mut::<HostOutgoingBody>() {
                let (unread, _) = HostOutgoingBody::new(StreamContext::Response, None, 1, 1);
                std::mem::replace(body, unread).abort();
            }
        }
    }

    /// Frees all resources. The guest traps when it next uses or makes one.
    pub fn revoke_resources(&mut self) {
        self.table = ResourceTable::new();
        self.table.set_max_capacity(0);
    }

    /// Sets the clocks and the random numbers for the next call.
    pub fn set_command(&mut self, now_ms: u64, seed: u64) {
        self.now_ms = now_ms;
        self.random = SplitMix64::new(mix(seed ^ STREAM));
        self.is_secret = false;
    }

    /// Lets the clocks go on from the time of the command.
    pub fn start_clock(&mut self) {
        self.runs_since = Some(clock::now());
    }

    /// Restores the guest's budget of random bytes.
    pub fn end_call(&mut self) {
        self.random_bytes_left = limits::GUEST_RANDOM_BYTES_PER_CALL_MAX;
    }

    fn now_ns(&self) -> u64 {
        let passed_ms = self.runs_since.map_or(0, |since| since.elapsed().as_millis() as u64);
        self.now_ms.saturating_add(passed_ms).saturating_mul(NANOSECONDS_PER_MILLISECOND)
    }

    fn random_bytes(&mut self, count: u64) -> wasmtime::Result<Vec<u8>> {
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        let left = self.random_bytes_left.checked_sub(count).ok_or_else(|| {
            wasmtime::Error::new(Interrupt::Forbidden(
                "the function asked for more random bytes than one call may have",
            ))
        })?;
        self.random_bytes_left = left;
        self.has_drawn = true;
        let mut bytes = vec![0; count];
        if self.is_secret {
            let key =
                KEY.ok_or_else(|| wasmtime::Error::msg("the system gives no random numbers"))?;
            for chunk in bytes.chunks_mut(32) {
                let words = [self.random.next_u64(), self.now_ms].map(u64::to_le_bytes);
                let block = Sha256::new().chain_update(key).chain_update(words.as_flattened());
                chunk.copy_from_slice(&block.finalize()[..chunk.len()]);
            }
            return Ok(bytes);
        }
        for chunk in bytes.chunks_mut(8) {
            let word = self.random.next_u64().to_le_bytes();
            chunk.copy_from_slice(&word[..chunk.len()]);
        }
        Ok(bytes)
    }

    fn random_word(&mut self) -> wasmtime::Result<u64> {
        let bytes = self.random_bytes(8)?;
        Ok(bytes.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)))
    }
}

struct ClosedWasi;

impl HasData for ClosedWasi {
    type Data<'a> = &'a mut Wasi;
}

/// Replaces parts of wasmtime-wasi, which must be in the linker already.
pub fn shadow<T: Send + 'static>(
    linker: &mut Linker<T>,
    wasi: fn(&mut T) -> &mut Wasi,
) -> wasmtime::Result<()> {
    linker.allow_shadowing(true);
    poll::add_to_linker::<T, ClosedWasi>(linker, wasi)?;
    streams::add_to_linker::<T, ClosedWasi>(linker, wasi)?;
    wall_clock::add_to_linker::<T, ClosedWasi>(linker, wasi)?;
    monotonic_clock::add_to_linker::<T, ClosedWasi>(linker, wasi)?;
    random::add_to_linker::<T, ClosedWasi>(linker, wasi)?;
    insecure::add_to_linker::<T, ClosedWasi>(linker, wasi)?;
    insecure_seed::add_to_linker::<T, ClosedWasi>(linker, wasi)?;
    exit::add_to_linker::<T, ClosedWasi>(linker, wasi)?;
    linker
        .instance("wasi:sockets/tcp-create-socket@0.2.12")?
        .func_wrap("create-tcp-socket", |_, (_,): (IpAddressFamily,)| {
            Ok((Err::<Resource<TcpSocket>, _>(ErrorCode::NotSupported),))
        })?;
    linker
        .instance("wasi:sockets/udp-create-socket@0.2.12")?
        .func_wrap("create-udp-socket", |_, (_,): (IpAddressFamily,)| {
            Ok((Err::<Resource<UdpSocket>, _>(ErrorCode::NotSupported),))
        })?;
    linker.allow_shadowing(false);
    Ok(())
}

impl exit::Host for Wasi {
    fn exit(&mut self, _status: Result<(), ()>) -> wasmtime::Result<()> {
        Err(wasmtime::Error::new(Interrupt::Exit))
    }

    fn exit_with_code(&mut self, _status: u8) -> wasmtime::Result<()> {
        self.exit(Ok(()))
    }
}

impl wall_clock::Host for Wasi {
    fn now(&mut self) -> wasmtime::Result<wall_clock::Datetime> {
        let now_ns = self.now_ns();
        let nanoseconds = (now_ns % NANOSECONDS_PER_SECOND) as u32;
        Ok(wall_clock::Datetime { seconds: now_ns / NANOSECONDS_PER_SECOND, nanoseconds })
    }

    fn resolution(&mut self) -> wasmtime::Result<wall_clock::Datetime> {
        Ok(wall_clock::Datetime { seconds: 0, nanoseconds: NANOSECONDS_PER_MILLISECOND as u32 })
    }
}

impl monotonic_clock::Host for Wasi {
    fn now(&mut self) -> wasmtime::Result<u64> {
        Ok(self.now_ns())
    }

    fn resolution(&mut self) -> wasmtime::Result<u64> {
        Ok(NANOSECONDS_PER_MILLISECOND)
    }

    fn subscribe_instant(&mut self, when: u64) -> wasmtime::Result<Resource<DynPollable>> {
        let wait = Duration::from_nanos(when.saturating_sub(self.now_ns()));
        let ready_at = clock::now() + wait.min(limits::CALL_DEADLINE_MAX);
        let time = self.table.push(ClockPollable(ready_at))?;
        let pollable = subscribe(&mut self.table, time)?;
        if when > self.now_ns() {
            self.never_ready.insert(pollable.rep());
        }
        Ok(pollable)
    }

    fn subscribe_duration(&mut self, duration: u64) -> wasmtime::Result<Resource<DynPollable>> {
        self.subscribe_instant(self.now_ns().saturating_add(duration))
    }
}

/// Ready at a time. Only an action that may send requests can wait for it.
struct ClockPollable(clock::Instant);

#[async_trait]
impl Pollable for ClockPollable {
    async fn ready(&mut self) {
        tokio::time::sleep_until(self.0).await;
    }
}

impl random::Host for Wasi {
    fn get_random_bytes(&mut self, len: u64) -> wasmtime::Result<Vec<u8>> {
        self.random_bytes(len)
    }

    fn get_random_u64(&mut self) -> wasmtime::Result<u64> {
        self.random_word()
    }
}

impl insecure::Host for Wasi {
    fn get_insecure_random_bytes(&mut self, len: u64) -> wasmtime::Result<Vec<u8>> {
        self.random_bytes(len)
    }

    fn get_insecure_random_u64(&mut self) -> wasmtime::Result<u64> {
        self.random_word()
    }
}

impl insecure_seed::Host for Wasi {
    fn insecure_seed(&mut self) -> wasmtime::Result<(u64, u64)> {
        Ok((self.random_word()?, self.random_word()?))
    }
}

#[cfg(test)]
mod tests {
    use crate::fixtures::{Guest, command, engine};
    use crate::{Answer, Command, Failure, Instance};
    use stead_common::Digest;

    fn guest(imports: &str, handle: &str) -> Guest {
        Guest::new().with_wasi().with_imports(imports).with("handle", handle)
    }

    /// Replies with the 8 bytes at 512.
    const REPLY: &str = "(call $pair (i32.const 24) (i32.const 512) (i32.const 8)) (i32.const 16)";

    fn reply(instance: &mut Instance, command: &Command) -> u64 {
        let outcome = instance.handle(command).expect("answers").expect("accepts");
        let Answer::Reply(reply) = outcome.answer else { panic!("a reply is expected") };
        u64::from_le_bytes(reply[..].try_into().expect("8 bytes"))
    }

    fn trap(imports: &str, handle: &str) -> String {
        match guest(imports, handle).instance().handle(&command(b"")) {
            Err(Failure::Trap { reason, .. }) => reason,
            other => panic!("a trap is expected: {other:?}"),
        }
    }

    #[test]
    fn the_clocks_stand_still_at_the_time_of_the_command() {
        let imports = r#"
            (import "wasi:clocks/wall-clock@0.2.3" "now" (func $wall (param i32)))
            (import "wasi:clocks/monotonic-clock@0.2.3" "now" (func $ticks (result i64)))"#;
        let wall = format!("(call $wall (i32.const 512)) {REPLY}");
        let mut instance = guest(imports, &wall).instance();
        assert_eq!(reply(&mut instance, &command(b"")), 1_700_000_000);
        let ticks = format!("(i64.store (i32.const 512) (call $ticks)) {REPLY}");
        let mut instance = guest(imports, &ticks).instance();
        assert_eq!(reply(&mut instance, &command(b"")), 1_700_000_000_123_000_000);
    }

    #[test]
    fn randomness_follows_from_the_seed_of_the_command() {
        let import =
            r#"(import "wasi:random/random@0.2.3" "get-random-u64" (func $random (result i64)))"#;
        let random = format!("(i64.store (i32.const 512) (call $random)) {REPLY}");
        let component = guest(import, &random).load(&engine());
        let limits = crate::fixtures::instance_limits();
        let mut one = component.instantiate("t", "one", limits).expect("starts");
        let mut other = component.instantiate("t", "other", limits).expect("starts");
        let first = reply(&mut one, &command(b""));
        assert_eq!(reply(&mut one, &command(b"")), first);
        assert_eq!(reply(&mut other, &command(b"")), first);
        assert_ne!(reply(&mut one, &Command { seed: 8, ..command(b"") }), first);
    }

    #[test]
    fn randomness_is_bounded() {
        let import = r#"(import "wasi:random/random@0.2.3" "get-random-bytes"
            (func $random (param i64 i32)))"#;
        let reason =
            trap(import, "(call $random (i64.const 1073741824) (i32.const 512)) unreachable");
        assert!(reason.contains("random bytes"), "{reason}");
        let drain = "(loop $forever (call $random (i64.const 1024) (i32.const 512))
            (global.set $heap (i32.const 4096)) (br $forever)) unreachable";
        assert!(trap(import, drain).contains("random bytes"));
    }

    const WAIT: &str = r#"
        (import "wasi:clocks/monotonic-clock@0.2.3" "subscribe-duration"
          (func $after (param i64) (result i32)))
        (import "wasi:io/poll@0.2.3" "poll" (func $poll (param i32 i32 i32)))
        (import "wasi:io/poll@0.2.3" "[method]pollable.block" (func $block (param i32)))"#;

    #[test]
    fn nothing_waits() {
        let block = "(call $block (call $after (i64.const 1))) unreachable";
        assert!(trap(WAIT, block).contains("cannot wait"));
        let poll = "(i32.store (i32.const 512) (call $after (i64.const 1)))
            (call $poll (i32.const 512) (i32.const 1) (i32.const 520)) unreachable";
        assert!(trap(WAIT, poll).contains("cannot wait"));
    }

    #[test]
    fn what_is_ready_needs_no_wait() {
        let poll = format!(
            "(call $block (call $after (i64.const 0)))
            (i32.store (i32.const 512) (call $after (i64.const 1)))
            (i32.store (i32.const 516) (call $after (i64.const 0)))
            (call $poll (i32.const 512) (i32.const 2) (i32.const 520))
            ;; One is ready, and it is the second.
            (i64.store (i32.const 512)
              (i64.extend_i32_u
                (i32.add
                  (i32.mul (i32.load (i32.const 524)) (i32.const 10))
                  (i32.load (i32.load (i32.const 520))))))
            {REPLY}"
        );
        assert_eq!(reply(&mut guest(WAIT, &poll).instance(), &command(b"")), 11);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn sockets_cannot_be_created() {
        let imports = r#"
            (import "wasi:sockets/tcp-create-socket@0.2.3" "create-tcp-socket"
              (func $tcp (param i32 i32)))
            (import "wasi:sockets/udp-create-socket@0.2.3" "create-udp-socket"
              (func $udp (param i32 i32)))"#;
        let create = format!(
            "(call $tcp (i32.const 0) (i32.const 512))
            (call $udp (i32.const 0) (i32.const 520))
            (i64.store (i32.const 512)
              (i64.extend_i32_u
                (i32.add (i32.load8_u (i32.const 512)) (i32.load8_u (i32.const 520)))))
            {REPLY}"
        );
        let module = guest(imports, &create).component();
        let component = engine().load(Digest::of(&module), module.into()).await.expect("loads");
        let limits = crate::fixtures::instance_limits();
        let errors = tokio::spawn(async move {
            reply(&mut component.instantiate("t", "i", limits).expect("starts"), &command(b""))
        });
        assert_eq!(errors.await.expect("no panic"), 2);
    }

    #[test]
    fn exit_is_a_trap() {
        let import = r#"(import "wasi:cli/exit@0.2.3" "exit" (func $exit (param i32)))"#;
        assert!(trap(import, "(call $exit (i32.const 0)) unreachable").contains("exit"));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn printing_does_not_wait_and_does_not_fail() {
        let imports = r#"
            (import "wasi:cli/stdout@0.2.3" "get-stdout" (func $stdout (result i32)))
            (import "wasi:io/streams@0.2.3" "[method]output-stream.blocking-write-and-flush"
              (func $write (param i32 i32 i32 i32)))
            (import "wasi:io/streams@0.2.3" "[resource-drop]output-stream"
              (func $drop (param i32)))"#;
        let flood = format!(
            "(i32.store (i32.const 600) (call $stdout))
            (local.set $i (i32.const 100))
            (loop $next
              (call $write (i32.load (i32.const 600)) (i32.const 0) (i32.const 4096) (i32.const 620))
              (br_if $next (local.tee $i (i32.sub (local.get $i) (i32.const 1)))))
            (call $drop (i32.load (i32.const 600)))
            (i64.store (i32.const 512) (i64.load8_u (i32.const 620)))
            {REPLY}"
        );
        let module = guest(imports, &flood).component();
        let component = engine().load(Digest::of(&module), module.into()).await.expect("loads");
        let limits = crate::fixtures::instance_limits();
        tokio::spawn(async move {
            let mut instance = component.instantiate("t", "i", limits).expect("starts");
            assert_eq!(reply(&mut instance, &command(b"")), 0);
        })
        .await
        .expect("no panic");
    }
}
