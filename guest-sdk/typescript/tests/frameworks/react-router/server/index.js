// sample: entry
import { createRequestHandler, RouterContextProvider } from "react-router";
import * as build from "../build/server/index.js";
import counter from "./counter.js";

const handle = createRequestHandler(build, "production");

const site = {
  fetch: (request, ctx) => handle(request, Object.assign(new RouterContextProvider(), { stead: ctx })),
};

export default [site, counter];
// sample: end
