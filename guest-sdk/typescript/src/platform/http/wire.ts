// The messages of proto/stead/web/v1/web.proto.

import { message, prepare, utf8 } from "#codec";
import type { MessageType } from "../../protobuf/types.js";
import { fromCodes, headerBytes } from "../web/utf8.js";

export interface Header<V = Uint8Array> {
  name: string;
  value: V;
}

export interface HandlerRequest {
  method: string;
  scheme: string;
  authority: string;
  target: string;
  body: Uint8Array | undefined;
  more: boolean;
  clientAddress: string;
}

export interface HandlerResponse {
  status: number;
  headers: Header[];
  body: Uint8Array;
  more: boolean;
}

const REQUEST = "stead.web.v1.HandlerRequest";
const RESPONSE = "stead.web.v1.HandlerResponse";

/** A header's value whose bytes are the same in UTF-8. */
export const ASCII = /^[^\x80-\uffff]*$/;

const headerType = (value: "bytes" | "string") => message<Header<unknown>, string>("stead.web.v1.Header", () => [[1, "name", "string"], [2, "value", value]]);
const headersType = <V>(header: MessageType<Header<unknown>>) => message<{ headers: Header<V>[] }, string>(REQUEST, () => [[5, "headers", header, "repeated"]]);
const Header = headerType("bytes");
const TextHeader = headerType("string");

/** It leaves out the headers, which many routes never read. */
export const HandlerRequest = message<HandlerRequest, string>(REQUEST, () => [
  [1, "method", "string"],
  [2, "scheme", "string"],
  [3, "authority", "string"],
  [4, "target", "string"],
  [6, "body", "bytes", "optional"],
  [7, "more", "bool"],
  [8, "clientAddress", "string"],
]);
export const RequestHeaders = headersType<Uint8Array>(Header);
const TextHeaders = headersType<string>(TextHeader);

export const HandlerResponse = message<HandlerResponse, string>(RESPONSE, () => [
  [1, "status", "uint32"],
  [2, "headers", Header, "repeated"],
  [3, "body", "bytes"],
  [4, "more", "bool"],
]);
export const TextResponse = message<{ status: number; headers: Header<string>[]; body: string }, string>(RESPONSE, () => [
  [1, "status", "uint32"],
  [2, "headers", TextHeader, "repeated"],
  [3, "body", "string"],
]);

for (const type of [HandlerRequest, TextHeaders, HandlerResponse, TextResponse]) prepare(type as MessageType);

/** The headers of an encoded request. Each character of a value is one byte. */
export function headersIn(payload: Uint8Array): Header<string>[] {
  try {
    // The engine decodes text much faster than JavaScript does, and for ASCII the result is the same.
    const { headers } = TextHeaders.decode(payload);
    let all = "";
    for (let at = 0; at < headers.length; at++) all += headers[at]!.value;
    if (utf8(all).length === all.length) return headers;
  } catch {
    // A value is not UTF-8.
  }
  return RequestHeaders.decode(payload).headers.map(({ name, value }) => ({ name, value: fromCodes(value) }));
}

export function headerOf(name: string, text: string): Header {
  const bytes = utf8(text);
  return { name, value: bytes.length === text.length ? bytes : Uint8Array.from(headerBytes(text), (character) => character.charCodeAt(0)) };
}
