import { Ambient, seedOf, useAmbient } from "../ambient.js";
import type { Command, Message, Outcome } from "../contract.js";
import { CommandContext, EntityContext, ValueContext } from "../context.js";
import { PICTURE, type Picture, pictureOutcome } from "../picture.js";
import type { MessageType, Method } from "../protobuf/types.js";
import { Code, decodeRequest, Rejection } from "../rejection.js";
import { answerOf } from "../reply.js";
import { reportSlip } from "../slips/report.js";
import { stateReads } from "../slips/state-reads.js";
import { answerOfTurn, handlerOfTurn } from "./connection.js";
import { type Entity, refusePromise, stored } from "./entity.js";
import { writtenValues } from "./lost-change.js";

/** What the instances of an entity type share. */
export interface ValueType {
  service: string;
  make: new () => object;
  methods: ReadonlyMap<string, Method>;
  state: MessageType;
}

/** Copies that the last command of any entity has dropped. They are looked at only if a check follows. */
let dropped: { by: ValueEntity; copies: readonly object[] } | undefined;

/** Keeps the state encoded, so that nothing but an update can change it. */
export class ValueEntity implements Entity {
  private state: Uint8Array | undefined;
  handlers: any;

  constructor(
    private readonly type: ValueType,
    private readonly id: string,
  ) {
    this.handlers = this.made();
  }

  /** The constructor runs again after each rejection, and has to draw the same random numbers. */
  private made(): object {
    let numbers: Ambient | undefined;
    const random = () => (numbers ??= new Ambient(0, seedOf(this.type.service, this.id))).random();
    const outer = useAmbient(undefined);
    useAmbient({ nowMs: outer?.nowMs, random });
    try {
      return new this.type.make();
    } finally {
      useAmbient(outer);
    }
  }

  restore({ typeName, data }: Message): void {
    if (typeName !== this.type.state.$type) throw `a ${typeName} is stored, but the code expects a ${this.type.state.$type}; give the state's message its old name again`;
    stored(this.type.state, data);
    this.state = data;
  }

  apply(events: readonly Message[]): void {
    throw `a value entity has no events, but is given a ${events[0]?.typeName}`;
  }

  handle(command: Command): Outcome {
    const method = this.type.methods.get(command.method);
    if (!method && command.method === PICTURE) return pictureOutcome(this.handlers, this.lostChange());
    if (!method) throw new Rejection(Code.Unimplemented, `${this.type.service} has no method ${command.method}`);
    dropped = undefined;
    try {
      return this.run(method, command);
    } catch (error) {
      // A rejected command changes nothing, not even a field of the class.
      this.handlers = this.made();
      throw error;
    }
  }

  private run(method: Method, command: Command): Outcome {
    const { request, response, streamsRequest: isConnection } = method;
    const handler = isConnection ? handlerOfTurn(method.handler, command) : method.handler;
    const context = ValueContext.of(command, this.id, this.type.service, this.type.state, this.state);
    let reply = this.handlers[handler](context, decodeRequest(request, command.payload));
    if (typeof reply === "function") reply = reply();
    refusePromise(handler, reply);
    const answer = isConnection ? answerOfTurn(method.handler, response, reply) : answerOf(handler, response, reply);
    this.state = ValueContext.after(context);
    const stateChange = ValueContext.change(context);
    if (stateChange.tag === "none") {
      // The last copy may have been changed for the response.
      const copies = ValueContext.copies(context);
      if (reply === undefined || copies.length > 1) dropped = { by: this, copies: reply === undefined ? copies : copies.slice(0, -1) };
    }
    const slip = stateReads?.describeLostChange(context, this.type.state, this.state);
    // A state check fails the command for a change in `dropped`. That search has no bound, so it comes second.
    if (slip && this.lostChange().size === 0) reportSlip?.(slip);
    return {
      answer,
      effects: CommandContext.effects(context),
      events: [],
      stateChange,
      timers: EntityContext.timers(context),
    };
  }

  /** What the last command has written into `ctx.state` without an update. */
  lostChange(): Picture {
    if (dropped?.by !== this || !this.state) return new Map();
    const [first] = writtenValues(this.type.state, this.state, dropped.copies);
    return new Map(first && [[`ctx.state.${first[0]}`, first[1].slice(0, 200)]]);
  }

  snapshot(): null {
    return null;
  }
}
