// Much code sorts with a comparator that never returns 0, such as `a > b ? 1 : -1`. The standard leaves the order of ties open then,
// and QuickJS has another one than V8. V8 only ever asks whether a later item is less than an earlier one; so does this merge sort.

type Comparator = (first: unknown, second: unknown) => number;

const INSERTED_MAX = 8;

/** Unary plus refuses a bigint, as the standard does. */
function sortRange(items: unknown[], spare: unknown[], from: number, to: number, compare: Comparator): void {
  if (to - from <= INSERTED_MAX) {
    for (let next = from + 1; next < to; next++) {
      const item = items[next];
      let at = next;
      for (; at > from && +compare(item, items[at - 1]) < 0; at--) items[at] = items[at - 1];
      items[at] = item;
    }
    return;
  }
  const middle = (from + to) >>> 1;
  sortRange(items, spare, from, middle, compare);
  sortRange(items, spare, middle, to, compare);
  if (!(+compare(items[middle], items[middle - 1]) < 0)) return;
  for (let at = from; at < middle; at++) spare[at] = items[at];
  for (let at = from, left = from, right = middle; left < middle; at++) {
    items[at] = right < to && +compare(items[right], spare[left]) < 0 ? items[right++] : spare[left++];
  }
}

const { sort: nativeSort, forEach } = Array.prototype;

const methods = {
  sort(this: unknown[], compare?: Comparator): unknown[] {
    if (typeof compare !== "function") return nativeSort.call(this, compare);
    const items: unknown[] = [];
    let present = 0;
    forEach.call(this, (item) => {
      present++;
      if (item !== undefined) items.push(item);
    });
    sortRange(items, items.slice(), 0, items.length, compare);
    // What is undefined comes last, before the holes.
    for (let at = 0; at < present; at++) this[at] = items[at];
    for (let at = present; at < this.length; at++) delete this[at];
    return this;
  },
  toSorted(this: unknown[], compare?: Comparator): unknown[] {
    return methods.sort.call(Array.from({ length: this.length }, (_, at) => this[at]), compare);
  },
};

for (const [name, value] of Object.entries(methods)) Object.defineProperty(Array.prototype, name, { value });
