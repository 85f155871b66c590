// The manual's use of words.rs. The tests copy it into a project, beside the .wasm file.

// sample: words
import module from "./words.wasm";

interface Words {
  memory: WebAssembly.Memory;
  text(): number;
  count_words(text: number, length: number): number;
}

const words = new WebAssembly.Instance(module).exports as unknown as Words;

export function countWords(text: string): number {
  const { read, written } = new TextEncoder().encodeInto(text, new Uint8Array(words.memory.buffer, words.text(), 4096));
  if (read < text.length) throw new RangeError("the text has more than 4096 bytes");
  return words.count_words(words.text(), written);
}
// sample: end
