// What packages use of `node:http` and `node:https` while they are loaded. Requests are not available.

/** Only a request would use it. */
export class Agent {
  constructor(readonly options: object = {}) {}

  destroy(): void {}
}

export default { Agent };
