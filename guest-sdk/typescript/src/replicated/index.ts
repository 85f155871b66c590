// The data of replicated entities, as fields of a class:
//
//     class Article {
//       views = counter();
//       tags = set("string");
//       ratings = map("string", register("uint32"));
//     }

export { growSet, type GrowSet, map, type ReplicatedMap, type ReplicatedSet, set } from "./collections.js";
export type { ElementType } from "./encoding.js";
export type { Shape } from "./place.js";
export { type Clock, counter, type Counter, flag, type Flag, growCounter, register, type Register, votes, type Votes } from "./values.js";
export type { Tally } from "../contract.js";
