// A chat with OpenAI's own SDK. An action streams the answer on, and an entity keeps the conversation.

import { action, type ActionContext, value, type ValueContext } from "@stead/sdk";
import OpenAI from "openai";
import { Chat, Conversation, Conversations, type NewTurn, type Question, type Token } from "./gen/chat.js";

/** Older turns are forgotten, so that neither the state nor the prompt grows without end. */
const TURNS_MAX = 20;

class Memory {
  get(ctx: ValueContext<Conversation>): Conversation {
    return ctx.state ?? Conversation({});
  }

  add(ctx: ValueContext<Conversation>, { question, answer }: NewTurn): void {
    ctx.update({ turns: [...this.get(ctx).turns, { question, answer }].slice(-TURNS_MAX) });
  }
}

class Assistant {
  async *ask(ctx: ActionContext, { chatId, text: question }: Question): AsyncGenerator<Token> {
    const { turns } = await ctx.call(Conversations.get({ chatId }));
    const history = turns.flatMap((turn) => [{ role: "user", content: turn.question }, { role: "assistant", content: turn.answer }] as const);
    const model = new OpenAI({ baseURL: ctx.setting("MODEL_URL"), apiKey: ctx.secret("MODEL_KEY") });
    const chunks = await model.chat.completions.create({ model: ctx.setting("MODEL"), messages: [...history, { role: "user", content: question }], stream: true });
    let answer = "";
    for await (const chunk of chunks) {
      const text = chunk.choices[0]?.delta.content;
      if (!text) continue;
      answer += text;
      yield { text };
    }
    await ctx.call(Conversations.add({ chatId, question, answer }));
  }
}

export default [value(Memory, { service: Conversations, journal: "conversation", state: Conversation }), action(Assistant, { service: Chat })];
