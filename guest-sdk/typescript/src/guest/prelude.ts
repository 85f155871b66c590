// The globals of a function. This is evaluated before all other code.

import { installAmbientWith } from "../ambient.js";
import { readPrivateFieldsWith } from "../picture.js";
import { createConsole } from "./console.js";
import { built, engine } from "./engine.js";

globalThis.console = createConsole(engine.print, engine.printError, built.positions) as unknown as Console;

// QuickJS would begin with the same seed in every instance.
Math.random = engine.random;
installAmbientWith(engine.useAmbient);
readPrivateFieldsWith((object) => engine.privateFields(object).filter(([name]) => name.startsWith("#")));
