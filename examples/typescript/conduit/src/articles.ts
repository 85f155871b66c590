import { Code, type Context, eventSourced, type Events, timestampOf, value, type ValueContext } from "@stead/sdk";
import { Articles, Comment, type CommentId, CommentRemoved, type Draft, Favorite, FavoritesChange, Favoriting, type NewComment, Written } from "./gen/articles.js";
import { forbidden, invalid, notFound, problem } from "./problem.js";

export const events = [Written, Comment, CommentRemoved, FavoritesChange] as const;
type Event = Events<(typeof events)[number]>;

/** The API has no pages of comments, so all must fit into one response. */
const COMMENTS_MAX = 500;

export class Article {
  private author = "";
  private body = "";
  private comments = new Map<number, Comment>();
  private lastComment = 0;

  publish(ctx: Context<Event>, draft: Draft) {
    if (this.author) throw problem(Code.AlreadyExists, "article", "exists");
    ctx.emit(Written({ draft, author: ctx.caller }));
  }

  edit(ctx: Context<Event>, draft: Draft) {
    this.mustBelongTo(ctx.caller);
    ctx.emit(Written({ draft, author: this.author }));
  }

  remove(ctx: Context<Event>) {
    this.mustBelongTo(ctx.caller);
    ctx.delete();
  }

  getText() {
    this.mustExist();
    return { body: this.body };
  }

  addComment(ctx: Context<Event>, { body }: NewComment) {
    this.mustExist();
    if (this.comments.size >= COMMENTS_MAX) throw invalid("article", `has ${COMMENTS_MAX} comments already`);
    const comment = Comment({ id: this.lastComment + 1, author: ctx.caller, body, at: timestampOf(ctx.now) });
    ctx.emit(comment);
    return comment;
  }

  removeComment(ctx: Context<Event>, { id }: CommentId) {
    this.mustExist();
    const comment = this.comments.get(id);
    if (!comment) throw notFound("comment");
    if (comment.author !== ctx.caller) throw forbidden("comment");
    ctx.emit(CommentRemoved({ id }));
  }

  getComments() {
    this.mustExist();
    return { comments: [...this.comments.values()] };
  }

  countFavorite(ctx: Context<Event>, change: FavoritesChange) {
    this.mustExist();
    ctx.emit(FavoritesChange(change));
  }

  apply(event: Event) {
    switch (event.$type) {
      case Written.$type:
        this.author = event.author;
        this.body = event.draft?.body ?? this.body;
        break;
      case Comment.$type:
        this.comments.set(event.id, event);
        this.lastComment = event.id;
        break;
      case CommentRemoved.$type:
        this.comments.delete(event.id);
    }
  }

  private mustExist() {
    if (!this.author) throw notFound("article");
  }

  private mustBelongTo(user: string | undefined) {
    this.mustExist();
    if (user !== this.author) throw forbidden("article");
  }
}

class Fan {
  add(ctx: ValueContext<Favorite>, favorite: Favorite) {
    if (ctx.state) return;
    ctx.update(favorite);
    ctx.together(Articles.countFavorite({ article: favorite.article, by: 1 }));
  }

  remove(ctx: ValueContext<Favorite>, { article }: Favorite) {
    if (!ctx.state) return;
    ctx.delete();
    ctx.together(Articles.countFavorite({ article, by: -1 }));
  }
}

export default [
  eventSourced(Article, { service: Articles, journal: "conduit-article", events }),
  value(Fan, { service: Favoriting, journal: "conduit-favorite", state: Favorite }),
];
