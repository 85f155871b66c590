//! Calls between JavaScript and the .wasm files that a project imports.
//!
//! The build appends their functions to this module, and to its table: see `src/build/wasm/link.ts` of the SDK. The memory of
//! an instance is an ArrayBuffer. A signature such as `ii:d` has a letter for each parameter and result, as in `ValueType`.

use std::cell::RefCell;

use crate::convert::FromJs;
use crate::js::{self, Js, Thrown, Value, atom};

/// As in `src/build/wasm/limits.ts`.
const VALUES_MAX: usize = 32;

/// The state of a running call, which the engine and the imported code share. `src/build/wasm/crossing.ts` has the offsets.
#[repr(C)]
struct Frame {
    memory: *mut u8,
    memory_bytes: usize,
    globals: *mut u8,
    call_import: unsafe extern "C" fn(&mut Frame, u32) -> bool,
    /// A `Context` of `src/platform/wasm/linked.ts`.
    context: *const Value,
    /// Arguments, and then results.
    values: [u64; VALUES_MAX],
    /// So many references belong to outer calls. `call_indirect` can pass off any number as an `externref`.
    foreign_references: usize,
}

/// Calls the function in a slot of the table. True if an import has thrown.
type Entry = unsafe extern "C" fn(&mut Frame, slot: u32) -> bool;

thread_local! {
    /// An `externref` is a position in here plus one, or 0 for null. Tables and globals hold the values themselves, so a
    /// position is needed only until the call returns.
    static REFERENCES: RefCell<Vec<Value>> = const { RefCell::new(Vec::new()) };
}

pub fn call([context, entry, slot, signature, values]: &[Value; 5]) -> Js<Value> {
    // SAFETY: the build has put an entry for this signature there. The call checks its type.
    let entry = unsafe { std::mem::transmute::<usize, Entry>(u32::from_js(entry)? as usize) };
    let slot = u32::from_js(slot)?;
    let held = REFERENCES.with_borrow(Vec::len);
    let result = with_types(signature, |parameters, results| {
        let mut frame = Frame {
            memory: std::ptr::null_mut(),
            memory_bytes: 0,
            globals: context.get(atom!("globals"))?.buffer()?.cast(),
            call_import,
            context,
            values: [0; VALUES_MAX],
            foreign_references: held,
        };
        frame.put(parameters, values)?;
        frame.find_memory(context)?;
        // SAFETY: the code checks each access against the frame's memory, which it reads again after each import.
        if unsafe { entry(&mut frame, slot) } {
            return Err(Thrown);
        }
        match results {
            [] => Ok(Value::UNDEFINED),
            [kind] => lift(*kind, frame.values[0], held),
            _ => Value::array(frame.take(results)?),
        }
    });
    REFERENCES.with_borrow_mut(|references| references.truncate(held));
    result
}

/// True if it has thrown. The imported code then returns from each of its functions.
unsafe extern "C" fn call_import(frame: &mut Frame, index: u32) -> bool {
    // SAFETY: `call` has borrowed it, and is still running.
    let context = unsafe { &*frame.context };
    let mut run = || {
        let function = context.get(atom!("imports"))?.at(index)?;
        with_types(&context.get(atom!("signatures"))?.at(index)?, |parameters, results| {
            let result = function.call(&frame.take(parameters)?)?;
            match results {
                [] => {}
                [kind] => frame.values[0] = lower(*kind, &result)?,
                _ => frame.put(results, &result)?,
            }
            frame.find_memory(context)
        })
    };
    run().is_err()
}

/// Prepares the growth of an ArrayBuffer by so many bytes. `realloc` would move the last block of the heap rather than extend the
/// heap, so a memory that grows in steps would need twice its size. This takes such blocks until one lies behind the buffer.
pub fn make_room([buffer, bytes]: &[Value; 2]) -> Js<Value> {
    let (address, bytes) = (buffer.buffer()?.addr(), u32::from_js(bytes)?.max(1) as usize);
    let mut blocks = Vec::new();
    loop {
        let mut block = Vec::<u8>::new();
        if blocks.try_reserve(1).is_err()
            || block.try_reserve_exact(bytes).is_err()
            || std::hint::black_box(block.as_ptr()).addr() > address
        {
            return Ok(Value::UNDEFINED);
        }
        blocks.push(block);
    }
}

impl Frame {
    /// Growth moves it, so no JavaScript may run between this and the imported code.
    fn find_memory(&mut self, context: &Value) -> Js<()> {
        let bytes = context.get(atom!("memory"))?.get(atom!("buffer"))?.buffer()?;
        (self.memory, self.memory_bytes) = (bytes.cast(), bytes.len());
        Ok(())
    }

    fn put(&mut self, kinds: &[u8], list: &Value) -> Js<()> {
        for ((at, kind), bits) in (0..).zip(kinds).zip(&mut self.values) {
            *bits = lower(*kind, &list.at(at)?)?;
        }
        Ok(())
    }

    fn take(&self, kinds: &[u8]) -> Js<Vec<Value>> {
        let values = kinds.iter().zip(&self.values);
        values.map(|(kind, bits)| lift(*kind, *bits, self.foreign_references)).collect()
    }
}

fn with_types<T>(signature: &Value, run: impl FnOnce(&[u8], &[u8]) -> Js<T>) -> Js<T> {
    signature.with_text(|text| match text.split_once(':') {
        Some((parameters, results)) => run(parameters.as_bytes(), results.as_bytes()),
        None => Err(js::type_error("this is no signature")),
    })?
}

fn lower(kind: u8, value: &Value) -> Js<u64> {
    Ok(match kind {
        b'i' => value.coerce_i32()? as u64,
        b'l' => value.coerce_i64()? as u64,
        b'f' => (value.coerce_f64()? as f32).to_bits().into(),
        b'd' => value.coerce_f64()?.to_bits(),
        _ if value.is_null() => 0,
        _ => REFERENCES.with_borrow_mut(|references| {
            references.push(value.clone());
            references.len() as u64
        }),
    })
}

fn lift(kind: u8, bits: u64, foreign_references: usize) -> Js<Value> {
    Ok(match kind {
        b'i' => Value::number(bits as i32),
        b'l' => Value::signed(bits as i64)?,
        b'f' => Value::number(f32::from_bits(bits as u32)),
        b'd' => Value::number(f64::from_bits(bits)),
        _ if bits as usize <= foreign_references => Value::NULL,
        _ => REFERENCES.with_borrow(|references| {
            references.get(bits as usize - 1).cloned().unwrap_or(Value::NULL)
        }),
    })
}
