// The models of the compatibility tests, as in tests/guests/tck-model: each command lists the steps to take.

import { action, eventSourced, replicated, value, view, workflow } from "@stead/sdk";
import { Acting, Other, Passing } from "./action.js";
import { Article } from "./data.js";
import { Configured, First, Two } from "./event-sourced.js";
import { ActionModel, ActionTwo, Relay } from "./gen/stead/tck/v1/action.js";
import { DataModel } from "./gen/stead/tck/v1/data.js";
import { EventSourcedConfigured, EventSourcedModel, EventSourcedTwo, Persisted, Response, State } from "./gen/stead/tck/v1/model.js";
import { EventConsumer, ModelRow, ModelView } from "./gen/stead/tck/v1/reader.js";
import { ValueEntityConfigured, ValueEntityModel, ValueEntityTwo, ValueState } from "./gen/stead/tck/v1/value.js";
import { FlowModel } from "./gen/stead/tck/v1/workflow.js";
import { Consumer, update } from "./reader.js";
import { Text } from "./value.js";
import { Steps } from "./workflow.js";

const stored = { events: [Persisted], snapshot: State } as const;

export default [
  eventSourced(First, { ...stored, service: EventSourcedModel, journal: "tck-model", snapshotEvery: 5 }),
  eventSourced(Two, { ...stored, service: EventSourcedTwo, journal: "tck-two" }),
  eventSourced(Configured, { ...stored, service: EventSourcedConfigured, journal: "tck-configured", passivateAfterMs: 100 }),
  value(Text, { service: ValueEntityModel, journal: "tck-value-model", state: ValueState, history: 3 }),
  value(Text, { service: ValueEntityTwo, journal: "tck-value-two", state: ValueState }),
  value(Text, { service: ValueEntityConfigured, journal: "tck-value-configured", state: ValueState, passivateAfterMs: 100 }),
  replicated(Article, { service: DataModel, journal: "tck-data" }),
  action(Acting, { service: ActionModel }),
  action(Other, { service: ActionTwo }),
  action(Passing, { service: Relay }),
  workflow(Steps, { service: FlowModel, journal: "tck-flow", result: Response }),
  action(Consumer, { service: EventConsumer }),
  view({ service: ModelView, journal: "tck-model", events: [Persisted], row: ModelRow, update }),
];
