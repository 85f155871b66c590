// `#codec` in a component: the engine's compiled protobuf and UTF-8.

import type { Field, MessageType } from "../protobuf/types.js";
import { engine } from "./engine.js";

export const { lenientText, prepare, textOf, utf8, watchMessages } = engine;

export const messageTypes: MessageType[] = [];

export function message<T extends object, N extends string>(
  name: N,
  fields: () => readonly Field[],
): MessageType<T, N> {
  const type = engine.message<T, N>(name, fields);
  messageTypes.push(type as unknown as MessageType);
  return type;
}
