// The whole site on a host of its own.

import { startHost, type TestHost } from "@stead/sdk/testing";
import { beforeAll, expect, test } from "vitest";

const dir = `${(import.meta as { dirname: string }).dirname}/..`;
let host: TestHost;
let [ada, bob] = ["", ""];

async function send(token: string, method: string, path: string, body?: object) {
  const response = await host.fetch(`/api${path}`, { method, headers: token ? { authorization: `Token ${token}` } : {}, body: JSON.stringify(body) });
  return { status: response.status, ...JSON.parse((await response.text()) || "{}") };
}

const signUp = (username: string, email = `${username}@example.com`) => send("", "POST", "/users", { user: { username, email, password: "difference" } });

async function publish(token: string, title: string, ...tagList: string[]): Promise<string> {
  await host.advance(1000);
  return `/articles/${(await send(token, "POST", "/articles", { article: { title, description: "on", body: "text", tagList } })).article.slug}`;
}

beforeAll(async () => {
  host = await startHost({ dir, secrets: { TOKEN_KEY: "only for tests" } });
  [ada, bob] = [(await signUp("ada")).user.token, (await signUp("bob")).user.token];
  return () => host.close();
}, 300_000);

test("a login needs the password, and ignores an old token", async () => {
  const logIn = (password: string) => send("expired", "POST", "/users/login", { user: { email: "ADA@example.com", password } });
  expect(await logIn("difference")).toMatchObject({ status: 200, user: { username: "ada" } });
  expect(await logIn("sum")).toEqual({ status: 401, errors: { credentials: ["invalid"] } });
});

test("one of several wins a name, and the others keep nothing", async () => {
  const results = await Promise.all([0, 1, 2].map((n) => signUp("eve", `eve${n}@example.com`)));
  expect(results.map(({ status }) => status).sort()).toEqual([201, 409, 409]);
  const eve = results.find(({ user }) => user).user.token;
  const email = `eve${results.findIndex(({ errors }) => errors)}@example.com`;
  expect(await send(eve, "PUT", "/user", { user: { username: "Ada", email } })).toEqual({ status: 409, errors: { username: ["has already been taken"] } });
  expect(await send(eve, "PUT", "/user", { user: { username: "eva", email } })).toMatchObject({ user: { username: "eva", email } });
  expect((await signUp("eve")).status).toBe(201);
});

test("lists show each write at once, with their total, as their reader sees them", async () => {
  const first = await publish(ada, "First", "tea");
  await publish(ada, "Second", "tea", "cake");
  expect(await send("", "GET", "/articles?tag=tea&limit=1&offset=1")).toMatchObject({ articles: [{ title: "First" }], articlesCount: 2 });
  expect(await send("", "GET", "/articles?author=ada&offset=5")).toMatchObject({ articles: [], articlesCount: 2 });
  expect(await send("", "GET", "/articles?author=nobody")).toMatchObject({ articlesCount: 0 });
  expect((await send("", "GET", "/tags")).tags).toEqual(["tea", "cake"]);

  await Promise.all([send(bob, "POST", `${first}/favorite`), send(bob, "POST", `${first}/favorite`), send(bob, "POST", "/profiles/ada/follow")]);
  const liked = (mine: boolean) => ({ title: "First", favoritesCount: 1, favorited: mine, author: { following: mine } });
  expect((await send(bob, "GET", "/articles/feed")).articles).toMatchObject([{ title: "Second", favorited: false }, liked(true)]);
  expect((await send("", "GET", "/articles?favorited=bob")).articles).toMatchObject([liked(false)]);
  await send(bob, "DELETE", "/profiles/ada/follow");
  expect((await send(bob, "GET", "/articles/feed")).articles).toEqual([]);
});

test("only their authors change an article or a comment", async () => {
  const path = await publish(bob, "Süß");
  const { comment } = await send(ada, "POST", `${path}/comments`, { comment: { body: "Why?" } });
  expect((await send(bob, "DELETE", `${path}/comments/${comment.id}`)).status).toBe(403);
  expect((await send("", "GET", `${path}/comments`)).comments).toEqual([comment]);
  expect((await send(ada, "PUT", path, { article: { title: "Mine" } })).status).toBe(403);
  expect((await send(bob, "PUT", path, { article: { title: "Sour" } })).article).toMatchObject({ slug: expect.stringMatching(/^sour-/), body: "text" });
  for (const [token, status] of [["", 401], [ada, 403], [bob, 204], [bob, 404]] as const) expect((await send(token, "DELETE", path)).status).toBe(status);
});
