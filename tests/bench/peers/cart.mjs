// The rules of examples/typescript/shopping-cart.

/** @typedef {{productId: string, name: string, quantity: number}} Item */

const QUANTITY_MAX = 2 ** 31 - 1;

export const INVALID = "an item needs a productId, a name and a positive quantity that the cart can hold";

/** The routes that Stead gives the cart. */
export const ROUTES = {
  read: { method: "GET", path: "/carts/{id}" },
  write: { method: "POST", path: "/cart/{id}/items/add" },
};

/**
 * @param {string | undefined} method
 * @param {string} path
 * @returns {string | undefined} the cart's id, unless the request has none of the routes
 */
export function cartId(method, path) {
  if (method === "GET") return /^\/carts\/([^/]+)$/.exec(path)?.[1];
  if (method === "POST") return /^\/cart\/([^/]+)\/items\/add$/.exec(path)?.[1];
}

/** @param {Item | undefined} item */
export function isValid(item) {
  if (typeof item?.productId !== "string" || typeof item.name !== "string") return false;
  return Number.isInteger(item.quantity) && item.quantity > 0 && item.quantity <= QUANTITY_MAX;
}

/**
 * @param {Item[]} items
 * @param {Item} item
 * @returns {Item[] | undefined} the new items, sorted by product, unless the cart rejects the item
 */
export function withItem(items, item) {
  if (!isValid(item)) return;
  const { productId, name } = item;
  const quantity = item.quantity + (items.find((it) => it.productId === productId)?.quantity ?? 0);
  if (quantity > QUANTITY_MAX) return;
  const others = items.filter((it) => it.productId !== productId);
  return [...others, { productId, name, quantity }].sort((a, b) => (a.productId < b.productId ? -1 : 1));
}
