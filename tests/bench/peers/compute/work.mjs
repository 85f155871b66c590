// Ordinary code that computes. It runs unchanged in Node.js and in Stead. Each export returns a checksum of its result.

import Big from "big.js";
import { marked } from "marked";
import { z } from "zod";

let seed = 1;

/** @param {number} limit */
function randomBelow(limit) {
  seed = (seed * 48271) % 2147483647;
  return seed % limit;
}

/**
 * @template T
 * @param {T[]} choices
 */
const pick = (choices) => choices[randomBelow(choices.length)];

const payments = Array.from({ length: 500 }, (_, i) => ({
  id: `payment-${i}`,
  customer: `customer-${randomBelow(60)}`,
  status: pick(["paid", "paid", "paid", "refunded", "failed"]),
  cents: 100 + randomBelow(50_000),
}));

export function statistics() {
  const paid = payments.filter((payment) => payment.status === "paid");
  const amounts = paid.map((payment) => payment.cents);
  const mean = amounts.reduce((sum, cents) => sum + cents, 0) / amounts.length;
  const variance = amounts.reduce((sum, cents) => sum + (cents - mean) ** 2, 0) / amounts.length;
  const totals = new Map();
  for (const { customer, cents } of paid) totals.set(customer, (totals.get(customer) ?? 0) + cents);
  return Math.round(mean) + Math.round(Math.sqrt(variance)) + Math.max(...totals.values());
}

const players = Array.from({ length: 2000 }, (_, id) => ({ id, score: randomBelow(5000), seconds: randomBelow(3600) }));

export function sorting() {
  const ranking = [...players].sort((a, b) => b.score - a.score || a.seconds - b.seconds);
  return ranking.slice(0, 10).reduce((sum, player, place) => sum + player.id * (place + 1), 0);
}

const Order = z.object({
  id: z.uuid(),
  email: z.email(),
  currency: z.enum(["EUR", "GBP", "USD"]),
  lines: z
    .array(
      z.object({
        sku: z.string().regex(/^[A-Z]{3}-\d{4}$/),
        name: z.string().min(1).max(80),
        quantity: z.number().int().positive(),
        price: z.string().regex(/^\d+\.\d\d$/),
        discountPercent: z.number().min(0).max(100).optional(),
      }),
    )
    .min(1),
});

const order = {
  id: "7f3c9a1e-52b4-4d6a-9c1f-0e8d2b7a6c45",
  email: "ada@example.com",
  currency: "EUR",
  lines: Array.from({ length: 20 }, (_, i) => ({
    sku: `${pick(["KET", "MUG", "TEA"])}-${1000 + randomBelow(9000)}`,
    name: `Product ${i}`,
    quantity: 1 + randomBelow(9),
    price: `${1 + randomBelow(200)}.${10 + randomBelow(90)}`,
    ...(i % 4 === 0 && { discountPercent: 15 }),
  })),
};

export function pricing() {
  let net = new Big(0);
  for (const { price, quantity, discountPercent } of Order.parse(order).lines) {
    let amount = new Big(price).times(quantity);
    if (discountPercent) amount = amount.minus(amount.times(discountPercent).div(100)).round(2);
    net = net.plus(amount);
  }
  const tax = net.times("0.19").round(2);
  return net.plus(tax).times(100).toNumber();
}

const article = `# Caring for your kettle

A kettle lasts for **many years** if you remove its limescale. How often depends on your water: see
[the map of hardness](https://example.com/hardness), or ask your *local supplier*.

## What you need

- Half a litre of water
- Two spoons of **citric acid**, or a cup of white vinegar
- A soft cloth, *never* steel wool

## Steps

1. Unplug the kettle and let it cool.
2. Add the water and the acid, and boil them once.
3. Wait for 20 minutes, then rinse **twice**.

> Do not put the base under water. If it gets wet, let it dry for a day before you use it again.

| Water | Descale every |
|---|---|
| soft | 6 months |
| hard | 4 weeks |

## Error codes

The display shows \`E1\` if the kettle is empty, and \`E2\` if it is too hot. To reset it:

\`\`\`
hold POWER for 5 seconds
press MODE twice
\`\`\`

If that does not help, [write to us](https://example.com/support) with your order number. We reply within
two working days, and repairs are free for the first **three years**.
`;

export function markdown() {
  return marked.parse(article, { async: false }).length;
}

const embedding = () => Array.from({ length: 64 }, () => randomBelow(2001) / 1000 - 1);
export const query = embedding();
export const documents = Array.from({ length: 100 }, embedding);

/**
 * @param {number[]} a
 * @param {number[]} b
 */
function dot(a, b) {
  let sum = 0;
  for (let i = 0; i < a.length; i++) sum += a[i] * b[i];
  return sum;
}

export function similarity() {
  const scores = documents.map((document) => dot(query, document));
  return Math.round(Math.max(...scores) * 1e6);
}
