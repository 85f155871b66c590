// `#codec` in a component: the engine's compiled protobuf and UTF-8.

import { engine } from "./engine.js";

export const { message, prepare, textOf, utf8 } = engine;
