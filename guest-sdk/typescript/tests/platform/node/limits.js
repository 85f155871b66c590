// Cases in which the engine differs from Node.

const same = (key, value) => value;

export function nested(depth) {
  const text = "[".repeat(depth) + "]".repeat(depth);
  let list = [];
  for (let level = 1; level < depth; level++) list = [list];
  const ways = [
    () => JSON.parse(text),
    () => JSON.parse(text, same),
    () => JSON.stringify(list),
    () => JSON.stringify(list, same),
  ];
  return ways.map((way) => {
    try {
      return way().length;
    } catch (error) {
      return String(error);
    }
  });
}

export const sources = (text) => JSON.parse(text, (key, value, { source }) => source ?? value);

let kept = { count: 0 };
let dropped;

/** Each call leaves one cycle as garbage, and keeps another, which alone holds the objects of the earlier calls. */
export function cycles() {
  const isFreed = dropped?.deref() === undefined;
  const garbage = { kept };
  garbage.self = garbage;
  dropped = new WeakRef(garbage);
  kept = { count: kept.count + 1, earlier: kept };
  kept.self = kept;
  const counts = [];
  for (let link = kept; link; link = link.earlier) counts.push(link.count);
  return { isFreed, counts };
}
