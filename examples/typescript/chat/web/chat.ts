// The page in the browser. Users' text gets into it only through `textContent`.

import { ConnectError, createClient } from "@stead/sdk/client";
import { Rooms, type Update } from "../src/gen/rooms.js";

/** The cursor of each member, by the id of its connection. It shows the member's name. */
const cursors = new Map<string, HTMLElement>();

function element<E extends HTMLElement>(id: string): E {
  return document.getElementById(id) as E;
}

function append(parent: string, tag: string, textContent: string): HTMLElement {
  return element(parent).appendChild(Object.assign(document.createElement(tag), { textContent }));
}

function showStatus(text: string, isOpen: boolean): void {
  element("status").textContent = text;
  element<HTMLFieldSetElement>("fields").disabled = !isOpen;
}

/** The first update of each connection has all members and the recent texts. */
function clear(): void {
  cursors.clear();
  element("cursors").replaceChildren();
  element("said").replaceChildren();
}

function show({ said, joined, left, moved }: Update): void {
  for (const { name, text } of said) append("said", "li", `${name}: ${text}`);
  for (const { id, name } of joined) cursors.set(id, Object.assign(append("cursors", "mark", name), { hidden: true }));
  cursors.get(left)?.remove();
  cursors.delete(left);
  if (left || joined.length > 0) {
    const names = Array.from(cursors.values(), (cursor) => cursor.textContent);
    showStatus(`Here: ${names.sort().join(", ")}`, true);
  }
  const cursor = moved && cursors.get(moved.id);
  if (cursor && moved.to) {
    cursor.hidden = false;
    cursor.style.left = `${moved.to.x}px`;
    cursor.style.top = `${moved.to.y}px`;
  }
}

function join(): void {
  // sample: client
  const room = createClient().connect(Rooms.join, `/chat/join${location.search}`, {
    onOpen: clear,
    onMessage: show,
    onInterrupted: () => showStatus("Reconnecting", false),
  });
  room.closed.catch((error: unknown) => showStatus(ConnectError.from(error).rawMessage, false));

  document.onpointermove = ({ x, y }) => {
    if (room.isOpen) room.send({ cursor: { x: Math.round(x), y: Math.round(y) } });
  };
  // sample: end
  element("say").onsubmit = (event) => {
    event.preventDefault();
    const input = element<HTMLInputElement>("text");
    room.send({ text: input.value });
    input.value = "";
  };
}

element("login").onsubmit = (event) => {
  event.preventDefault();
  document.cookie = `name=${encodeURIComponent(element<HTMLInputElement>("name").value)}; path=/chat; samesite=lax`;
  element("login").hidden = true;
  join();
};
