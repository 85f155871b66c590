//! Validates and compiles modules, each in a process of its own.
//!
//! A user's module may make the validator and the compiler take any amount of time and memory, so
//! they run under limits in child processes (`child.rs`). Validation has much lower limits, so that
//! a module that was built to take long does not keep others waiting.

use std::num::NonZeroUsize;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use bytes::Bytes;
use wasmtime::{Config, OptLevel, WasmBacktraceDetails, WasmFeatures};

use crate::child::{ChildFailure, ChildTask};
use crate::failure::ModuleError;
use crate::function_cache::{FunctionCache, join_entry, split_entry};
use crate::guarded::{GUARD_BYTES, MemoryBounds, RESERVED_BYTES};
use crate::limits;
use crate::sdk::sdk;
use crate::validate::{self, ModuleInfo};
use crate::variant::{ArithmeticMode, CodeVariant};

const VALIDATION: ChildTask = ChildTask {
    command: "internal-validate",
    cpu_seconds_max: limits::VALIDATE_CPU_SECONDS_MAX,
    memory_bytes_max: limits::VALIDATE_MEMORY_BYTES_MAX,
    wall_max: limits::VALIDATE_WALL_MAX,
    input_bytes_max: limits::MODULE_CODE_BYTES_MAX,
};

const COMPILATION: ChildTask = ChildTask {
    command: "internal-compile",
    cpu_seconds_max: limits::COMPILE_CPU_SECONDS_MAX,
    memory_bytes_max: limits::COMPILE_MEMORY_BYTES_MAX,
    wall_max: limits::COMPILE_WALL_MAX,
    input_bytes_max: limits::MODULE_CODE_BYTES_MAX + limits::FUNCTION_CACHE_BYTES_MAX + limits::KIB,
};

/// The result of the compiler.
#[derive(Debug)]
pub(crate) struct Compiled {
    pub code: Vec<u8>,
    /// Functions for the compilation of later modules, if there are new ones.
    pub functions: Option<Vec<u8>>,
}

/// The settings that decide what compiled code looks like. The compiler process and the host must
/// have the same ones, or wasmtime refuses the compiled code.
pub(crate) fn configuration(variant: CodeVariant) -> Config {
    let CodeVariant { bounds, arithmetic } = variant;
    let mut config = Config::new();
    config.epoch_interruption(true);
    config.max_wasm_stack(limits::GUEST_STACK_BYTES);
    config.async_stack_size(limits::FIBER_STACK_BYTES);
    config.cranelift_opt_level(OptLevel::Speed);
    // Processors differ in the bits of a NaN, but a replay must compute the same state on each of
    // them.
    config.cranelift_nan_canonicalization(arithmetic == ArithmeticMode::Reproducible);
    config.concurrency_support(false);
    config.debug_info(false);
    config.native_unwind_info(false);
    config.wasm_backtrace_details(WasmBacktraceDetails::Disable);
    config.wasm_backtrace_max_frames(NonZeroUsize::new(limits::GUEST_BACKTRACE_FRAMES_MAX));
    config.wasm_relaxed_simd(arithmetic == ArithmeticMode::Native);
    // A call between two parts of a component is compiled to a module that sees the memories of both.
    // `validate` still refuses modules of users that have several.
    config.wasm_multi_memory(true);
    config.wasm_memory64(false);
    config.wasm_features(WasmFeatures::THREADS | WasmFeatures::CUSTOM_PAGE_SIZES, false);
    config.shared_memory(false);
    // The arena reserves no address space beyond a memory, so compiled code has to check every
    // access.
    let (reserved_bytes, guard_bytes) = match bounds {
        MemoryBounds::Checked => (0, 0),
        MemoryBounds::Guarded => (RESERVED_BYTES, GUARD_BYTES),
    };
    config.memory_reservation(reserved_bytes as u64);
    config.memory_reservation_for_growth(0);
    config.memory_guard_size(guard_bytes as u64);
    config.guard_before_linear_memory(false);
    config.memory_may_move(bounds == MemoryBounds::Checked);
    // It works only for wasmtime's own memories. `image.rs` does it for those of the arena.
    config.memory_init_cow(false);
    // They speed up a few vector instructions, and valgrind cannot run them.
    #[cfg(target_arch = "x86_64")]
    for extension in ["512f", "512vl", "512dq", "512bitalg", "512vbmi", "512vnni", "_vnni"] {
        // SAFETY: code that uses fewer extensions runs wherever code with them does.
        unsafe { config.cranelift_flag_set(&format!("has_avx{extension}"), "false") };
    }
    config
}

/// Validates in a child process that runs `program`, or in this process if there is none (tests).
pub(crate) async fn validate(
    program: Option<&Path>,
    module: Bytes,
    memory_bytes: u64,
) -> Result<ModuleInfo, ModuleError> {
    let Some(program) = program else {
        return blocking(move || validate::check(&module)).await;
    };
    match VALIDATION.within(memory_bytes).run(program, &module).await {
        Ok(answer) => match answer.try_into() {
            Ok(info) => Ok(ModuleInfo::from_bytes(info)),
            Err(_) => Err(unable("the validator gave no answer".into())),
        },
        Err(ChildFailure::Refused(error)) => {
            Err(serde_json::from_str(&error).unwrap_or(ModuleError::Invalid { reason: error }))
        }
        Err(ChildFailure::Limit(limit)) => Err(ModuleError::ValidationLimit { limit }),
        Err(ChildFailure::Unable(reason)) => Err(unable(reason)),
    }
}

/// Runs `stead internal-validate`.
pub fn validate_main() -> ExitCode {
    VALIDATION.serve(|module| match validate::check(module) {
        Ok(info) => Ok(info.to_bytes().to_vec()),
        Err(error) => Err(serde_json::to_string(&error).unwrap_or(error.to_string())),
    })
}

/// Compiles in a child process that runs `program`, or in this process if there is none (tests).
/// `functions` are those of earlier modules.
pub(crate) async fn compile(
    program: Option<&Path>,
    (engine, variant): (&wasmtime::Engine, CodeVariant),
    module: Bytes,
    functions: &[u8],
    memory_bytes: u64,
) -> Result<Compiled, ModuleError> {
    if let Some(program) = program {
        let task = COMPILATION.within(memory_bytes);
        return compile_in_child(&task, program, variant, &module, functions).await;
    }
    let engine = engine.clone();
    blocking(move || {
        let code = engine.precompile_component(&module);
        let code = code.map_err(|error| failed(format!("{error:#}")))?;
        Ok(Compiled { code, functions: None })
    })
    .await
}

/// The child gets a byte for the variant, the module with its length before it, and then the functions. It answers with
/// the code and the functions in the same way.
async fn compile_in_child(
    task: &ChildTask,
    program: &Path,
    variant: CodeVariant,
    module: &[u8],
    functions: &[u8],
) -> Result<Compiled, ModuleError> {
    let mut input = Vec::with_capacity(module.len() + functions.len() + 1 + size_of::<u32>());
    input.push(variant.to_byte());
    join_entry(&mut input, module);
    input.extend(functions);
    let answer = task.run(program, &input).await.map_err(|failure| match failure {
        ChildFailure::Refused(reason) => failed(reason),
        ChildFailure::Limit(limit) => ModuleError::CompileLimit { limit },
        ChildFailure::Unable(reason) => unable(reason),
    })?;
    let Some((code, functions)) = split_entry(&answer) else {
        return Err(unable("the compiler gave half an answer".into()));
    };
    if code.len() > limits::COMPILED_BYTES_MAX {
        let max = format!("{} MiB", limits::COMPILED_BYTES_MAX / limits::MIB);
        return Err(ModuleError::TooCostly { what: "its compiled code".into(), max });
    }
    let functions = (!functions.is_empty()).then(|| functions.into());
    Ok(Compiled { code: code.into(), functions })
}

/// Runs `stead internal-compile`.
pub fn compile_main() -> ExitCode {
    COMPILATION.serve(|input| {
        let Some((module, functions)) = input.get(1..).and_then(split_entry) else {
            return Err("the module is incomplete".into());
        };
        let variant = CodeVariant::from_byte(input[0]);
        let describe = |error: wasmtime::Error| format!("{error:#}");
        let mut configuration = configuration(variant);
        let is_large = module.len() >= limits::FUNCTION_CACHE_MODULE_BYTES_MIN;
        let functions = is_large.then(|| Arc::new(FunctionCache::for_sdk(functions, &sdk(module))));
        if let Some(functions) = &functions {
            configuration.enable_incremental_compilation(functions.clone()).map_err(describe)?;
        }
        let engine = wasmtime::Engine::new(&configuration).map_err(describe)?;
        let code = engine.precompile_component(module).map_err(describe)?;
        let mut answer = Vec::with_capacity(code.len() + size_of::<u32>());
        join_entry(&mut answer, &code);
        answer.extend(functions.and_then(|functions| functions.to_bytes()).unwrap_or_default());
        Ok(answer)
    })
}

pub(crate) async fn blocking<R: Send + 'static>(
    work: impl FnOnce() -> Result<R, ModuleError> + Send + 'static,
) -> Result<R, ModuleError> {
    tokio::task::spawn_blocking(work).await.map_err(stopped)?
}

fn failed(reason: String) -> ModuleError {
    ModuleError::CompileFailed { reason }
}

pub(crate) fn unable(reason: String) -> ModuleError {
    ModuleError::NoCompiler { reason }
}

pub(crate) fn stopped(error: impl std::fmt::Display) -> ModuleError {
    failed(format!("the compiler stopped: {error}"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::path::PathBuf;
    use std::time::Duration;

    use tempfile::TempDir;

    use super::*;

    fn program_of(dir: &TempDir, script: &str) -> PathBuf {
        let program = dir.path().join("stead");
        std::fs::write(&program, format!("#!/bin/sh\n{script}\n")).expect("writes");
        std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o700)).expect("sets");
        program
    }

    /// The result of a compiler that is this shell script.
    async fn compile_with(script: &str, wall: Duration) -> Result<Compiled, ModuleError> {
        let dir = tempfile::tempdir().expect("a directory");
        let program = program_of(&dir, script);
        let task = ChildTask { wall_max: wall, ..COMPILATION };
        compile_in_child(&task, &program, CodeVariant::PLAIN, b"module", b"functions").await
    }

    const LONG: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn a_compiler_gets_the_module_and_gives_the_compiled_form() {
        let compiled = compile_with("test $1 = internal-compile && exec tail -c +2", LONG).await;
        let Compiled { code, functions } = compiled.expect("compiles");
        assert_eq!((&code[..], functions.as_deref()), (&b"module"[..], Some(&b"functions"[..])));
    }

    #[tokio::test]
    async fn a_compiler_that_fails_is_quoted() {
        let refused = compile_with("echo bad module >&2; exit 1", LONG).await;
        let refused = refused.expect_err("refused");
        assert_eq!(refused, failed("bad module".into()));
        assert!(!refused.may_pass());
    }

    #[tokio::test]
    async fn a_compiler_that_cannot_work_is_quoted_and_may_work_another_time() {
        let refused = compile_with("echo no memory >&2; exit 2", LONG).await;
        let refused = refused.expect_err("refused");
        assert_eq!(refused, unable("no memory".into()));
        assert!(refused.may_pass());
    }

    #[tokio::test]
    async fn a_compiler_that_the_kernel_ends_went_over_a_limit() {
        let refused = compile_with("kill -XCPU $$", LONG).await.expect_err("refused");
        assert!(matches!(refused, ModuleError::CompileLimit { .. }), "{refused}");
        assert!(refused.may_pass());
    }

    #[tokio::test]
    async fn a_validator_that_the_kernel_ends_went_over_its_own_limit() {
        let dir = tempfile::tempdir().expect("a directory");
        let program = program_of(&dir, "test $1 = internal-validate && kill -XCPU $$");
        let refused = validate(Some(&program), "module".into(), u64::MAX).await;
        let refused = refused.expect_err("refused");
        let seconds = limits::VALIDATE_CPU_SECONDS_MAX;
        let sentence = format!("could not be validated within {seconds} seconds of CPU time");
        assert!(refused.to_string().contains(&sentence), "{refused}");
        assert!(refused.may_pass());
    }

    #[tokio::test]
    async fn a_compiler_that_does_not_end_is_ended() {
        let refused = compile_with("exec /bin/sleep 600", Duration::from_millis(50)).await;
        assert!(matches!(refused, Err(ModuleError::CompileLimit { .. })), "{refused:?}");
    }

    #[tokio::test]
    async fn a_compiler_that_is_not_there_is_named() {
        let program = Path::new("/nowhere/stead");
        let refused = compile_in_child(&COMPILATION, program, CodeVariant::PLAIN, b"module", b"");
        let refused = refused.await.expect_err("refused");
        assert!(refused.to_string().contains("/nowhere/stead"), "{refused}");
        assert!(refused.may_pass());
    }
}
