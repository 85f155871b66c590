// The workloads in Stead. The benchmark makes a project of this file.

import { action } from "@stead/sdk";
import { Work } from "./gen/app.js";
import * as work from "./work.mjs";

export class Worker {
  nothing() {
    return { value: 1 };
  }

  statistics() {
    return { value: work.statistics() };
  }

  sorting() {
    return { value: work.sorting() };
  }

  pricing() {
    return { value: work.pricing() };
  }

  markdown() {
    return { value: work.markdown() };
  }

  similarity() {
    return { value: work.similarity() };
  }
}

export default action(Worker, { service: Work });
