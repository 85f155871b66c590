import { cloneWith, TRANSFER } from "./clone.js";
import { defineHandler, dispatch, Event, EventTarget } from "./event.js";
import { MessageEvent } from "./event-kinds.js";
import { dictionary, expose, INTERNAL, internal, isObject, required, sequence } from "./idl.js";

/** One end of a channel. It outlives a port that is transferred. */
interface End {
  port?: MessagePort;
  other?: End | undefined;
  readonly inbox: Event[];
  isStarted: boolean;
}

/** Each message has a task of its own. */
function schedule(end: End): void {
  if (end.isStarted) setTimeout(() => end.isStarted && end.inbox.length > 0 && dispatch(end.port!, end.inbox.shift()!), 0);
}

function post(end: End, event: Event): void {
  end.inbox.push(event);
  schedule(end);
}

export class MessagePort extends EventTarget {
  /** Undefined once it is transferred. */
  #end: End | undefined;

  constructor(key: unknown = undefined, end: End | undefined = undefined) {
    internal(key);
    super();
    this.#end = end;
    if (end) end.port = this;
  }

  postMessage(message: unknown, options: Iterable<unknown> | StructuredSerializeOptions | undefined = undefined): void {
    required(arguments.length, 1, "postMessage");
    const list = isObject(options) && Symbol.iterator in options ? options : dictionary(options, "the options of postMessage").transfer;
    const transferred = sequence(list ?? [], "transfer");
    if (transferred.includes(this)) throw new DOMException("A port cannot be sent through itself.", "DataCloneError");
    const [data, successors] = cloneWith(message, transferred);
    const other = this.#end?.other;
    if (other) post(other, new MessageEvent("message", { data, ports: successors.filter((one) => one instanceof MessagePort) }));
  }

  start(): void {
    const end = this.#end;
    if (!end || end.isStarted) return;
    end.isStarted = true;
    end.inbox.forEach(() => schedule(end));
  }

  close(): void {
    const [end, other] = [this.#end, this.#end?.other];
    if (!end || !other) return;
    end.other = other.other = undefined;
    for (const one of [end, other]) post(one, new Event("close"));
  }

  /** As in Node, a listener for messages starts the port. */
  override addEventListener(...values: Parameters<EventTarget["addEventListener"]>): void {
    super.addEventListener(...values);
    if (values[0] === "message") this.start();
  }

  // In Node these decide whether the port keeps the process alive. No port keeps an action running.
  ref(): void {}
  unref(): void {}

  [TRANSFER](): [MessagePort, () => void] {
    const end = this.#end;
    if (!end) throw new DOMException("The MessagePort was already transferred.", "DataCloneError");
    const successor = new MessagePort(INTERNAL);
    const handOver = () => {
      this.#end = undefined;
      successor.#end = Object.assign(end, { port: successor, isStarted: false });
    };
    return [successor, handOver];
  }
}
expose(MessagePort, "MessagePort");
for (const type of ["message", "messageerror"]) defineHandler(MessagePort.prototype, type);

export class MessageChannel {
  readonly #ports: [MessagePort, MessagePort];

  constructor() {
    const one: End = { inbox: [], isStarted: false };
    one.other = { inbox: [], isStarted: false, other: one };
    this.#ports = [new MessagePort(INTERNAL, one), new MessagePort(INTERNAL, one.other)];
  }

  get port1(): MessagePort {
    return this.#ports[0];
  }

  get port2(): MessagePort {
    return this.#ports[1];
  }
}
expose(MessageChannel, "MessageChannel");
