// Uses of the files beside this one, which give in the engine what they give in Node.js.

export function attempt(run) {
  try {
    return run();
  } catch (error) {
    return error;
  }
}

/** Makes its first instances at once, so in a function they are part of the snapshot. */
export function casesOf(modules) {
  const fresh = (call = (value) => value) => new WebAssembly.Instance(modules.memory, { js: { call } }).exports;
  const text = ({ buffer }, at, length) => new TextDecoder().decode(new Uint8Array(buffer, at, length));
  const early = fresh();
  early.grow(1);
  early.keep(70_000);
  const earlyView = new Int32Array(early.memory.buffer);

  function withPair(pair) {
    const [memory, sum] = [new WebAssembly.Memory({ initial: 1 }), new WebAssembly.Global({ value: "f64", mutable: true })];
    return new WebAssembly.Instance(modules.imports, { js: { memory, sum, step: 1, pair } }).exports;
  }

  const same = {
    "an instance of the top level keeps its memory, globals and views": () => [early.load(70_000), early.count.value, earlyView[17_500], earlyView.length],
    "numbers are converted"() {
      const { swap, double, half } = fresh();
      return [swap(2 ** 32 - 1, 2n ** 63n, 0.1, "-0"), double(), double("4.9"), attempt(() => swap(1, 1)), half.value, attempt(() => (half.value = 1)), swap.length];
    },
    "loads and stores reach the last byte"() {
      const { memory, store, load, lanes, copy, fill, init } = fresh();
      store(65_520, 1.5);
      copy(65_530, 16, 3);
      fill(65_536, 0, 0);
      fill(40, 120, 2);
      init(42);
      return [load(65_532), lanes(65_534), text(memory, 16, 6), text(memory, 40, 6), attempt(() => init(42))];
    },
    "growth detaches the buffer, and ends at the maximum"() {
      const { memory, grow, load } = fresh();
      const before = new Uint8Array(memory.buffer);
      return [grow(1), before.length, memory.grow(1), load(196_604), text(memory, 16, 6), grow(2), grow(-1), attempt(() => memory.grow(2))];
    },
    "an import grows the memory, and calls another instance"() {
      const other = fresh();
      const own = fresh(() => (own.memory.grow(3), other.keep(8), 77));
      own.keep(200_000);
      return [own.load(200_000), own.load(8), other.load(8), own.count.value, other.count.value];
    },
    "the error of an import skips the rest of the code"() {
      const error = new RangeError("refused");
      const { keep, load, count } = fresh((at) => {
        if (at === 0) throw error;
        return attempt(() => keep(0)) === error ? 9 : 1;
      });
      return [attempt(() => keep(0)) === error, count.value, keep(4), load(4), count.value];
    },
    "functions are called through the table"() {
      const { functions, indirect } = fresh((value) => value + 1);
      return [indirect(0, 5), indirect(1, 5), functions.get(0)(4), functions.get(2), functions.length, attempt(() => functions.get(3))];
    },
    "references, and what is imported"() {
      const [memory, sum] = [new WebAssembly.Memory({ initial: 1 }), new WebAssembly.Global({ value: "f64", mutable: true }, 0.5)];
      const make = (step) => new WebAssembly.Instance(modules.imports, { js: { memory, sum, step, pair: (...values) => [values, 1.5] } }).exports;
      const [{ hold, held, move, last, pair, add }, thing] = [make(2), { a: 1 }];
      add();
      make(40).add();
      const references = [last.value, hold(thing), held.get(4) === thing, move(4, 0), move(4, 1), held.get(0), pair(3n), hold(undefined), held.get(7), hold(1), held.length];
      return [references, sum.value, new Int32Array(memory.buffer)[0]];
    },
    "several results of an import are iterated and counted"() {
      return [new Set([null, 2]), [null], [null, 2, 3], 7].map((results) => attempt(() => withPair(() => results).pair(0n)));
    },
    "a table of functions has a size": () => withPair(() => []).size(),
    "a subclass overrides the exports"() {
      class Named extends WebAssembly.Instance {
        get exports() {
          return Object.keys(super.exports);
        }
      }
      return [new Named(modules.words).exports, Object.setPrototypeOf(new WebAssembly.Instance(modules.words), Named.prototype).exports];
    },
    async "a module describes itself, and checks its imports"() {
      const wrong = [undefined, { js: {} }, { js: { call: 1 } }].map((imports) => attempt(() => new WebAssembly.Instance(modules.memory, imports)));
      const instance = await WebAssembly.instantiate(modules.words);
      return [WebAssembly.Module.imports(modules.imports), WebAssembly.Module.exports(modules.imports), wrong, instance instanceof WebAssembly.Instance, String(modules.words)];
    },
  };

  const inEngine = {
    /** The second instance has memory on both sides of it. */
    call: (name, ...values) => attempt(() => [fresh(), fresh(), fresh()][1][name](...values)),
    compile: (how) => (how === "Module" ? new WebAssembly.Module(new Uint8Array(8)) : WebAssembly[how](new Uint8Array(8))),
    forge() {
      const outer = withPair(() => [[1, 2].map(withPair(() => []).forge), 0]);
      outer.last.value = "of the outer call";
      return outer.pair(0n)[0];
    },
    stealBuffer() {
      const own = fresh(() => own.memory.buffer.transfer(8).byteLength);
      own.keep(1000);
    },
  };
  return { same, inEngine };
}
