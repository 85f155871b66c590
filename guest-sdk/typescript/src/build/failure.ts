/** Why something cannot be built, as a sentence for the user. */
export class Failure extends Error {}

/** A tool has ended, so this process can make no further build. */
export class ToolLost extends Failure {}
