import { type Context, Hono } from "hono";
import { type Author, Profiles } from "../gen/lists.js";
import { Following, Names } from "../gen/users.js";
import { notFound } from "../problem.js";
import { nameOf } from "../users.js";
import { asUser, type Env, signedIn } from "./session.js";

export function profileJson({ profile, following }: Author) {
  const { username, bio, image } = profile!;
  return { username, bio: bio || null, image: image || null, following };
}

/** By id, as the request's user sees them. */
export async function profilesOf(c: Context<Env>, ids: string[]) {
  const { authors } = await asUser(c, Profiles.list({ ids: [...new Set(ids)] }));
  return new Map(authors.map((author) => [author.profile!.id, profileJson(author)]));
}

/** Empty if nobody has this name. */
export async function idOf(c: Context<Env>, username: string) {
  return (await c.env.call(Names.get(nameOf("username", username)))).user;
}

async function show(c: Context<Env>, change?: typeof Following.add | typeof Following.remove) {
  const author = await idOf(c, c.req.param("username")!);
  if (!author) throw notFound("profile");
  if (change) await asUser(c, change({ reader: c.get("user"), author }));
  return c.json({ profile: (await profilesOf(c, [author])).get(author) });
}

export const profiles = new Hono<Env>();

profiles.get("/:username", (c) => show(c));
profiles.post("/:username/follow", signedIn, (c) => show(c, Following.add));
profiles.delete("/:username/follow", signedIn, (c) => show(c, Following.remove));
