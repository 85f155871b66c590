// A live method in a component of React.

import { ConnectError } from "@connectrpc/connect";
import { useEffect, useState } from "react";
import type { Call } from "../call.js";
import type { Client } from "./client.js";
import { pathOf } from "./handler-path.js";

export interface Live<R> {
  /** The newest result for this request. It stays during an interruption, and after an error, until the client is closed. */
  readonly data: R | undefined;
  /** What has ended the subscription. */
  readonly error: ConnectError | undefined;
  /** Whether `data` follows the changes now. */
  readonly isLive: boolean;
}

const WAITING: Live<never> = { data: undefined, error: undefined, isLive: false };

/** Subscribes while the component is mounted, and anew when the bytes of the request change. Without a call, it waits. */
export function useLive<R extends object>(client: Client, call: Call<R> | null | undefined | false): Live<R> {
  const key = call ? `${call.service}/${call.method}/${pathOf(call) ?? call.payload.join()}` : undefined;
  const [state, setState] = useState<{ client: Client; key: string | undefined; live: Live<R> }>();
  useEffect(() => {
    if (!call) return;
    const mounted = new AbortController();
    let live: Live<R> = WAITING;
    const update = (change: Partial<Live<R>>): void => {
      live = { ...live, ...change };
      if (!mounted.signal.aborted) setState({ client, key, live });
    };
    // A logout closes the client, and the next user must not see the result.
    const forget = (): void => {
      update({ data: undefined, error: ConnectError.from(client.closed.reason), isLive: false });
      mounted.abort();
    };
    if (client.closed.aborted) forget();
    else client.closed.addEventListener("abort", forget);
    const follow = async (): Promise<void> => {
      const onInterrupted = (): void => update({ isLive: false });
      for await (const data of client.watch(call, { signal: mounted.signal, onInterrupted })) update({ data, isLive: true });
    };
    follow().then(
      () => update({ isLive: false }),
      (error: unknown) => update({ error: ConnectError.from(error), isLive: false }),
    );
    return () => {
      client.closed.removeEventListener("abort", forget);
      mounted.abort();
      setState(undefined);
    };
    // `key` stands for `call`, which is a new object in each render.
  }, [client, key]);
  // The render with a new request comes before its effect, and must not show the result of the previous one.
  return state?.client === client && state.key === key ? state.live : WAITING;
}
