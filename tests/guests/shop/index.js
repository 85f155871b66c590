// A shop with many tenants: carts with a timer, orders that an effect places, products, five views and five consumers.

import { action, eventSourced, view } from "@stead/sdk";
import * as api from "./gen/app.js";

// The benchmark's deploy changes this text, and so no row.
const GREETING = "Hello";
const HISTORY_EVENTS = 10;
const ABANDONED_AFTER_MS = 20_000;
const MAIL_TAKES_MS = 20;

function item(tenant, number) {
  return api.Item({ tenant, productId: `product-${number % 5}`, name: "Kettle", quantity: 1 });
}

class Cart {
  items = new Map();

  seed(ctx, { tenant }) {
    for (let number = 0; number < HISTORY_EVENTS; number++) ctx.emit(item(tenant, number));
  }

  get() {
    return this.snapshot();
  }

  add(ctx, { id, tenant, stamp }) {
    ctx.emit(item(tenant, stamp));
    ctx.timer("abandon", { after: ABANDONED_AFTER_MS }, api.Carts.abandon({ id }));
  }

  checkOut(ctx, { id, tenant, stamp }) {
    ctx.effect(api.Orders.place({ id: `${id}-${stamp}`, tenant }));
    ctx.cancelTimer("abandon");
    ctx.emit(api.CheckedOut({}));
  }

  abandon(ctx) {
    ctx.emit(api.Abandoned({}));
  }

  apply(event) {
    if (event.$type !== api.Item.$type) return this.items.clear();
    const { productId, name, quantity } = event;
    this.items.set(productId, { productId, name, quantity: quantity + (this.items.get(productId)?.quantity ?? 0) });
  }

  snapshot() {
    return { items: [...this.items.values()] };
  }

  restore({ items }) {
    this.items = new Map(items.map(({ productId, name, quantity }) => [productId, { productId, name, quantity }]));
  }
}

class Annotated {
  seed(ctx, { tenant }) {
    for (let number = 0; number < HISTORY_EVENTS; number++) ctx.emit(api.Noted({ tenant, text: GREETING }));
  }

  apply() {}
}

class Order extends Annotated {
  place(ctx, { tenant }) {
    ctx.emit(api.Placed({ tenant }));
  }

  advance(ctx, { tenant, stamp }) {
    ctx.emit(api.Advanced({ tenant, stamp }));
  }
}

class Product extends Annotated {
  reprice(ctx, { tenant, stamp }) {
    ctx.emit(api.Repriced({ tenant, stamp }));
  }
}

async function sendMail(ctx) {
  await ctx.sleep(MAIL_TAKES_MS);
}

class Mailer {
  thank(ctx) {
    return sendMail(ctx);
  }

  remind(ctx) {
    return sendMail(ctx);
  }

  invoice(ctx) {
    return sendMail(ctx);
  }

  track(ctx) {
    return sendMail(ctx);
  }

  alert(ctx) {
    return sendMail(ctx);
  }
}

function quantity(id, row, event) {
  if (event.$type !== api.Item.$type) return { id, tenant: row?.tenant, amount: 0 };
  return { id, tenant: event.tenant, amount: (row?.amount ?? 0) + event.quantity };
}

function latest(id, row, event) {
  return { id, tenant: event.tenant, stamp: Math.max(row?.stamp ?? 0, event.stamp ?? 0) };
}

function counted(id, row, event) {
  return { id, tenant: event.tenant, amount: (row?.amount ?? 0) + 1 };
}

const carts = { journal: "cart", events: [api.Item, api.CheckedOut, api.Abandoned] };
const orders = { journal: "order", events: [api.Noted, api.Placed, api.Advanced] };
const products = { journal: "product", events: [api.Noted, api.Repriced] };

export default [
  eventSourced(Cart, { ...carts, service: api.Carts, snapshot: api.Items }),
  eventSourced(Order, { ...orders, service: api.Orders }),
  eventSourced(Product, { ...products, service: api.Products }),
  view({ ...carts, service: api.Totals, row: api.Row, update: quantity }),
  view({ ...orders, service: api.OrderBoard, row: api.Row, update: latest }),
  view({ ...orders, service: api.Workload, row: api.Row, update: counted }),
  view({ ...products, service: api.Catalogue, row: api.Row, update: latest }),
  view({ ...products, service: api.Edits, row: api.Row, update: counted }),
  action(Mailer, { service: api.Mails }),
];
