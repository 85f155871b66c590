// What changed between two texts, line by line.

const CELLS_MAX = 1_000_000;

// `[line, mark]` for all lines of both; the mark is `-` for lines of the old one, `+` for those of the new one.
export function difference(old, now) {
  let start = 0;
  while (start < old.length && start < now.length && old[start] === now[start]) start += 1;
  let end = 0;
  while (end < old.length - start && end < now.length - start && old.at(-1 - end) === now.at(-1 - end)) end += 1;
  const marked = (lines, mark) => lines.map((line) => [line, mark]);
  const [a, b] = [old.slice(start, old.length - end), now.slice(start, now.length - end)];
  return [...marked(now.slice(0, start), ''), ...middle(a, b, marked), ...marked(now.slice(now.length - end), '')];
}

// By the longest common subsequence.
function middle(a, b, marked) {
  if (!a.length || !b.length || a.length * b.length > CELLS_MAX) return [...marked(a, '-'), ...marked(b, '+')];
  const width = b.length + 1;
  const longest = new Uint32Array((a.length + 1) * width);
  for (let i = a.length - 1; i >= 0; i -= 1) {
    for (let j = b.length - 1; j >= 0; j -= 1) {
      longest[i * width + j] = a[i] === b[j]
        ? longest[(i + 1) * width + j + 1] + 1
        : Math.max(longest[(i + 1) * width + j], longest[i * width + j + 1]);
    }
  }
  const lines = [];
  let [i, j] = [0, 0];
  while (i < a.length || j < b.length) {
    if (i < a.length && j < b.length && a[i] === b[j]) {
      lines.push([b[j], '']);
      i += 1;
      j += 1;
    } else if (j === b.length || (i < a.length && longest[(i + 1) * width + j] >= longest[i * width + j + 1])) {
      lines.push([a[i], '-']);
      i += 1;
    } else {
      lines.push([b[j], '+']);
      j += 1;
    }
  }
  return lines;
}
