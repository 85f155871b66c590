import type { Command, Outcome } from "../contract.js";
import { CommandContext, ReplicatedContext } from "../context.js";
import type { Method } from "../protobuf/types.js";
import { Code, decodeRequest, Rejection } from "../rejection.js";
import { withPlacedFields } from "../replicated/place.js";
import { answerOf } from "../reply.js";
import { refusePromise } from "./entity.js";

/** All replicated entities of a type. Their data are in the host, so one object of the user's class serves all of them. */
export class ReplicatedType {
  readonly entity: any;

  constructor(
    private readonly service: string,
    private readonly methods: ReadonlyMap<string, Method>,
    make: new () => object,
  ) {
    this.entity = withPlacedFields(new make(), [], make.name);
  }

  handle(id: string, command: Command): Outcome {
    const method = this.methods.get(command.method);
    if (!method) throw new Rejection(Code.Unimplemented, `${this.service} has no method ${command.method}`);
    const { handler, request, response } = method;
    const context = ReplicatedContext.of(command, id);
    let reply = this.entity[handler](context, decodeRequest(request, command.payload));
    if (typeof reply === "function") reply = reply();
    refusePromise(handler, reply);
    return {
      answer: answerOf(handler, response, reply),
      effects: CommandContext.effects(context),
      events: [],
      stateChange: ReplicatedContext.change(context),
      timers: [],
    };
  }
}
