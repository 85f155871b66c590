// The real component on a host of its own, against a mock of Stripe.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { startHost } from "@stead/sdk/testing";
import Stripe from "stripe";
import { expect, onTestFinished, test } from "vitest";
import { Orders, Payments } from "../src/gen/payment.js";

const secrets = { STRIPE_KEY: "sk_test_1", WEBHOOK_SECRET: "whsec_1" };

async function mockOfStripe() {
  const requests: object[] = [];
  const server = createServer(async (request, response) => {
    const { authorization, "idempotency-key": key } = request.headers;
    requests.push({ path: request.url, authorization, key, ...Object.fromEntries(new URLSearchParams(await text(request))) });
    response.setHeader("content-type", "application/json").end(JSON.stringify({ id: "pi_1", client_secret: "pi_1_secret" }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, requests };
}

test("an order is paid when Stripe's signed event arrives, and not by a forged one", async () => {
  const stripe = await mockOfStripe();
  const dir = fileURLToPath(new URL("..", import.meta.url));
  const host = await startHost({ dir, allow: [stripe.url], secrets, settings: { PAYMENT_URL: stripe.url } });
  const [orders, orderId] = [host.client(Orders), "17"];

  await orders.place({ orderId, product: "kettle" });
  expect(await host.client(Payments).pay({ orderId })).toEqual({ clientSecret: "pi_1_secret" });
  expect(stripe.requests).toEqual([
    { path: "/v1/payment_intents", authorization: "Bearer sk_test_1", key: "order-17", amount: "2999", currency: "eur", "metadata[orderId]": "17" },
  ]);

  const payload = JSON.stringify({ object: "event", type: "payment_intent.succeeded", data: { object: { metadata: { orderId } } } }, null, 2);
  const notify = async (secret: string) => {
    const headers = { "content-type": "application/json", "stripe-signature": Stripe.webhooks.generateTestHeaderString({ payload, secret }) };
    const { status } = await fetch(`${host.url}/stripe`, { method: "POST", headers, body: payload });
    return [status, (await orders.get({ orderId })).isPaid];
  };
  expect(await notify("whsec_guessed")).toEqual([401, false]);
  expect(await notify(secrets.WEBHOOK_SECRET)).toEqual([200, true]);
}, 300_000);
