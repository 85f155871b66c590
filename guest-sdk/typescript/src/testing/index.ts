// Tests of functions without WebAssembly and without a host: given events or a state, when a command arrives, then these events,
// effects and replies. They run under any test runner.

import { useDefaultsOfFunctions } from "./locale.js";
import { warnOfSlips } from "./slips.js";

export { type ActionScenario, actionScenario } from "./actions.js";
export type { TestConnection } from "./connections.js";
export type { Web, WebAnswer } from "./fakes.js";
export { type Scenario, scenario, type ValueScenario, valueScenario } from "./entities.js";
export { fixtures } from "./fixtures.js";
export { handOver, type HttpScenario, httpScenario } from "./http.js";
export { type CallOptions, type Client, type HostOptions, startHost, type TestHost } from "./test-host.js";
export { effect, effectSync, noTimer, timer } from "./expected.js";
export { type ReplicatedScenario, replicatedScenario } from "./replicated.js";
export { foldView } from "./views.js";
export { type WorkflowScenario, workflowScenario } from "./workflows.js";

useDefaultsOfFunctions();
warnOfSlips();
