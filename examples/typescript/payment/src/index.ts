// A payment with Stripe's own SDK.

import { action, type ActionContext, Code, Rejection, value, type ValueContext } from "@stead/sdk";
import Stripe from "stripe";
import { type NewOrder, Order, type OrderId, Orders, Payments } from "./gen/payment.js";

const PRICES = new Map([["kettle", 2999], ["teapot", 1850]]);

class OrderEntity {
  place(ctx: ValueContext<Order>, { product }: NewOrder): Order {
    const cents = PRICES.get(product);
    if (cents === undefined) throw new Rejection(Code.InvalidArgument, `there is no product "${product}"`);
    if (ctx.state) throw new Rejection(Code.AlreadyExists, "the order is placed already");
    const order = Order({ cents });
    ctx.update(order);
    return order;
  }

  get(ctx: ValueContext<Order>): Order {
    if (!ctx.state) throw new Rejection(Code.NotFound, "there is no such order");
    return ctx.state;
  }

  /** Stripe may send an event twice, which changes nothing. */
  markPaid(ctx: ValueContext<Order>): void {
    ctx.update({ ...this.get(ctx), isPaid: true });
  }
}

function stripeOf(ctx: ActionContext): Stripe {
  const { protocol, hostname, port } = new URL(ctx.setting("PAYMENT_URL"));
  const isPlain = protocol === "http:";
  return new Stripe(ctx.secret("STRIPE_KEY"), { protocol: isPlain ? "http" : "https", host: hostname, port: port || (isPlain ? 80 : 443) });
}

class Cashier {
  async pay(ctx: ActionContext, { orderId }: OrderId): Promise<{ clientSecret: string }> {
    const { cents } = await ctx.call(Orders.get({ orderId }));
    // With the order as its key, a second attempt gets the same payment.
    const intent = await stripeOf(ctx).paymentIntents.create(
      { amount: cents, currency: ctx.setting("CURRENCY"), metadata: { orderId } },
      { idempotencyKey: `order-${orderId}` },
    );
    return { clientSecret: intent.client_secret ?? "" };
  }

  async notify(ctx: ActionContext, { data }: { data: Uint8Array }): Promise<void> {
    const signature = ctx.metadata.get("stripe-signature") ?? "";
    const event = await Stripe.webhooks.constructEventAsync(data, signature, ctx.secret("WEBHOOK_SECRET")).catch((error: unknown) => {
      throw error instanceof Stripe.errors.StripeSignatureVerificationError ? new Rejection(Code.Unauthenticated, "the signature is not Stripe's") : error;
    });
    const orderId = event.type === "payment_intent.succeeded" && event.data.object.metadata["orderId"];
    if (orderId) await ctx.call(Orders.markPaid({ orderId }));
  }
}

export default [value(OrderEntity, { service: Orders, journal: "order", state: Order }), action(Cashier, { service: Payments })];
