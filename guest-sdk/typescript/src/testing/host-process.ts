// The process of a test host. Requests are lines of JSON on its stdin, and it ends when that does: also if this process is killed.

import { spawn } from "node:child_process";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";

export function steadBinary(): string {
  return process.env["STEAD_BINARY"] || "stead";
}

export class HostProcess {
  private readonly child;
  private readonly waiting: { resolve(text: string): void; reject(error: Error): void }[] = [];
  /** The host takes one request at a time. */
  private last: Promise<unknown> = Promise.resolve();
  private fault: string | undefined;
  private isEnding = false;
  /** Gives the whole log. */
  private readonly ended: Promise<string>;

  constructor() {
    const binary = steadBinary();
    const child = (this.child = spawn(binary, ["test-host"]));
    let [log, stderr] = ["", ""];
    child.stdin.on("error", () => {});
    child.stderr.setEncoding("utf8").on("data", (text: string) => (stderr += text));
    child.on("error", ({ message }) => (this.fault = `${binary} cannot be started (${message}); install Stead, or set STEAD_BINARY`));
    createInterface({ input: child.stdout }).on("line", (line) => {
      const [word, encoded = ""] = line.split(" ");
      const text = decodeURIComponent(encoded);
      if (word === "end") log = text;
      else if (word === "ok") this.waiting.shift()?.resolve(text);
      else this.waiting.shift()?.reject(new Error(text));
    });
    this.ended = new Promise((resolve) => {
      child.on("close", (code) => {
        // Exit code 2: it does not know the command.
        this.fault ??= code === 2 ? `${binary} is too old for this SDK; update it` : `the test host has ended\n${stderr}`.trim();
        for (const { reject } of this.waiting.splice(0)) reject(new Error(this.fault));
        resolve(log);
      });
    });
  }

  ask(request: object): Promise<string> {
    const line = `${JSON.stringify(request)}\n`;
    const result = this.last.then(async () => {
      if (this.fault || this.isEnding) throw new Error(this.fault ?? "the test host has ended");
      this.keepNodeAlive(true);
      try {
        return await new Promise<string>((resolve, reject) => {
          this.waiting.push({ resolve, reject });
          this.child.stdin.write(line);
        });
      } finally {
        this.keepNodeAlive(this.isEnding);
      }
    });
    this.last = result.catch(() => {});
    return result;
  }

  log(): Promise<string> {
    return this.isEnding || this.fault ? this.ended : this.ask({ log: "all" });
  }

  /** Returns the log, once the host has ended and its store is deleted. */
  end(): Promise<string> {
    this.isEnding = true;
    this.keepNodeAlive(true);
    this.child.stdin.end();
    return this.ended;
  }

  /** A host that nobody closes must not keep the tests from ending. */
  private keepNodeAlive(keeps: boolean): void {
    const { child } = this;
    for (const handle of [child, child.stdin as Socket, child.stdout as Socket, child.stderr as Socket]) {
      if (keeps) handle.ref();
      else handle.unref();
    }
  }
}
