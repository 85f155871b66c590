import { Code, value, type ValueContext } from "@stead/sdk";
import { Follow, Following, Name, Names, User, type UserChange, Users } from "./gen/users.js";
import { notFound, problem } from "./problem.js";

const UNIQUE = ["username", "email"] as const;

/** `Ada` and `ada` are the same name. */
export const nameOf = (field: (typeof UNIQUE)[number], text: string) => ({ field, value: text.normalize("NFC").toLowerCase() });

export class Account {
  register(ctx: ValueContext<User>, user: User) {
    if (ctx.state) throw problem(Code.AlreadyExists, "user", "exists");
    return store(ctx, user);
  }

  change(ctx: ValueContext<User>, change: UserChange) {
    const old = this.get(ctx);
    const given = Object.entries(change).filter(([, text]) => text !== undefined);
    return store(ctx, { ...old, ...Object.fromEntries(given) }, old);
  }

  get(ctx: ValueContext<User>) {
    const user = ctx.state;
    if (!user) throw notFound("user");
    return user;
  }
}

/** The user and the names change in one atomic command, so a name that is taken changes nothing. */
function store(ctx: ValueContext<User>, user: User, old?: User): User {
  for (const field of UNIQUE) {
    const [name, before] = [nameOf(field, user[field]), old && nameOf(field, old[field])];
    if (name.value === before?.value) continue;
    ctx.together(Names.claim({ ...name, user: user.id }));
    if (before) ctx.together(Names.free(before));
  }
  ctx.update(user);
  return user;
}

export class UniqueName {
  claim(ctx: ValueContext<Name>, name: Name) {
    if (ctx.state) throw problem(Code.AlreadyExists, name.field, "has already been taken");
    ctx.update(name);
  }

  free(ctx: ValueContext<Name>) {
    ctx.delete();
  }

  get(ctx: ValueContext<Name>) {
    return ctx.state ?? {};
  }
}

class Follower {
  add(ctx: ValueContext<Follow>, follow: Follow) {
    if (!ctx.state) ctx.update(follow);
  }

  remove(ctx: ValueContext<Follow>) {
    if (ctx.state) ctx.delete();
  }
}

export default [
  value(Account, { service: Users, journal: "conduit-user", state: User }),
  value(UniqueName, { service: Names, journal: "conduit-name", state: Name }),
  value(Follower, { service: Following, journal: "conduit-follow", state: Follow }),
];
