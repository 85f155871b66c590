import { timestampOf, view } from "@stead/sdk";
import { events } from "./articles.js";
import { Favorite, FavoritesChange, Written } from "./gen/articles.js";
import { Favorites, Follows, Profile, Profiles, Summaries, Summary } from "./gen/lists.js";
import { Follow, User } from "./gen/users.js";

const summaries = view({
  service: Summaries,
  journal: "conduit-article",
  events,
  row: Summary,
  update(id, row, event) {
    if (event.$type === FavoritesChange.$type) return { ...row, favoritesCount: (row?.favoritesCount ?? 0) + event.by };
    if (event.$type !== Written.$type) return;
    const { title = row?.title, description = row?.description, tags } = event.draft!;
    // sample: times
    const now = timestampOf(new Date());
    const times = { createdAt: row?.createdAt ?? now, updatedAt: now };
    // sample: end
    return { ...row, id, author: event.author, title, description, tags: tags?.names ?? row?.tags, ...times };
  },
});

export default [
  summaries,
  view({ service: Profiles, journal: "conduit-user", events: [User], row: Profile, update: (id, _, { username, bio, image }) => ({ id, username, bio, image }) }),
  view({ service: Follows, journal: "conduit-follow", events: [Follow], row: Follow, update: (_id, _row, follow) => follow }),
  view({ service: Favorites, journal: "conduit-favorite", events: [Favorite], row: Favorite, update: (_id, _row, favorite) => favorite }),
];
