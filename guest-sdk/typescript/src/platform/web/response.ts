import { Body, Content, extract, type Message } from "./body.js";
import { type Fields, noFields } from "./fields.js";
import { copyOf, fieldsFrom, fieldsIn, freeze, Headers } from "./headers.js";
import { dictionary, expose, INSPECT, INTERNAL, required } from "./idl.js";
import { NULL_BODY, REDIRECTS } from "./statuses.js";

interface State extends Message {
  type: ResponseType;
  url: string;
  redirected: boolean;
  status: number;
  statusText: string;
  fields: Fields;
}

/** It makes its headers on demand, and inherits the values that are seldom set. */
class LazyState implements State {
  type!: ResponseType;
  url!: string;
  redirected!: boolean;
  statusText!: string;
  content!: Content | null;
  private made: Headers | undefined;

  constructor(
    public status: number,
    public fields: Fields,
  ) {}

  get headers(): Headers {
    return (this.made ??= new Headers(INTERNAL, this.fields));
  }

  set headers(headers: Headers) {
    this.made = headers;
    this.fields = fieldsIn(headers);
  }
}
Object.assign(LazyState.prototype, { type: "default", url: "", redirected: false, statusText: "", content: null });

/** A response that its constructor would not make. */
export let responseWith: (state: Partial<State>) => Response;
export let stateOf: (response: Response) => State;

function mustAllowBody(status: number): void {
  if (NULL_BODY.includes(status)) throw new TypeError(`a Response with the status ${status} cannot have a body`);
}

export class Response extends Body {
  readonly #state: State;

  static {
    stateOf = (response) => response.#state;
    responseWith = (state) => {
      const response = new Response();
      Object.assign(response.#state, state);
      return response;
    };
  }

  constructor(body: unknown = null, init: ResponseInit | undefined = undefined) {
    const { headers, status = 200, statusText = "" } = dictionary(init, "the options of a Response");
    const state = new LazyState(status & 0xffff, fieldsFrom(headers));
    if (status !== 200 || statusText !== "") {
      state.statusText = `${statusText}`;
      if (state.status < 200 || state.status > 599) throw new RangeError(`the status of a Response must be 200 to 599, not ${status}`);
      if (!/^[\t -~\x80-\uffff]*$/.test(state.statusText)) throw new TypeError("the statusText of a Response has a character that HTTP forbids");
      // As in workerd, an empty body counts as none.
      if (body !== null && NULL_BODY.includes(state.status) && extract(body, noFields()).bytes?.length === 0) body = null;
      if (body !== null) mustAllowBody(state.status);
    }
    if (body !== null) state.content = extract(body, state.fields);
    super(state);
    this.#state = state;
  }

  static error(): Response {
    return responseWith({ type: "error", status: 0, headers: freeze(new Headers()) });
  }

  static redirect(url: string | URL, status = 302): Response {
    required(arguments.length, 1, "Response.redirect");
    const location = new URL(url).href;
    if (!REDIRECTS.includes(status & 0xffff)) throw new RangeError(`${status} is no status of a redirect`);
    return responseWith({ status: status & 0xffff, headers: freeze(new Headers({ location })) });
  }

  static json(data: unknown, init: ResponseInit | undefined = undefined): Response {
    const text = JSON.stringify(data) as string | undefined;
    if (text === undefined) throw new TypeError("Value is not JSON serializable");
    const response = new Response(null, init);
    const state = response.#state;
    if (init) mustAllowBody(state.status);
    state.content = new Content(text);
    state.fields["content-type"] ??= "application/json";
    return response;
  }

  get type(): ResponseType {
    return this.#state.type;
  }

  get url(): string {
    return this.#state.url;
  }

  get redirected(): boolean {
    return this.#state.redirected;
  }

  get status(): number {
    return this.#state.status;
  }

  get ok(): boolean {
    return this.#state.status >= 200 && this.#state.status < 300;
  }

  get statusText(): string {
    return this.#state.statusText;
  }

  clone(): Response {
    const { headers, content } = this.#state;
    return responseWith({ ...this.#state, headers: copyOf(headers), content: content?.copy() ?? null });
  }

  [INSPECT](): string {
    return `Response { status: ${this.status}, url: ${JSON.stringify(this.url)} }`;
  }
}
expose(Response, "Response");
