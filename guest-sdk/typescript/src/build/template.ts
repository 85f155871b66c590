// Takes the user's statements out of a bundle, so that `stead dev` has QuickJS compile the rest only once.
//
// The rest is the template: the SDK and the packages, with a direct `eval` wherever the user's statements stood. So all code
// runs in the same order and scope as in the whole bundle, and each build evaluates all of it. The template declares the
// user's top-level variables, and therefore changes with their names and with the imports.

import type { AnyNode, Statement } from "acorn";
import type { Positions } from "../guest/stack.js";
import type { Bundle } from "./bundle.js";
import { namesIn } from "./references.js";
import { inBytes } from "./sources.js";
import { assignedBy, FUNCTIONS, statementsOf, within } from "./syntax.js";

export interface Template {
  /** An expression for a function of `$engine`, `$built` and the fillings. */
  script: string;
  /** The text for each `eval`. */
  fillings: string[];
  positions: Positions;
}

/** Stack traces have one name for all scripts. So the fillings have the lines up to this one, and the template those after it. */
const FILLING_LINES_MAX = 20_000;

/** Undefined if a statement would mean something else in an `eval`. */
export function templateOf(bundle: Bundle): Template | undefined {
  const { code, tree, sources, insertions } = bundle;
  const statements = statementsOf(tree);
  const own = statements.filter((statement) => sources.hasOwnCode(statement));
  if (own.length === 0 || !own.every(canMove)) return undefined;
  const inCode = (offset: number): number =>
    insertions.reduce((sum, insertion) => (insertion.offset < offset ? sum + insertion.text.length : sum), offset);

  const fillings = new Fillings(bundle);
  const hoisted = fillings.open();
  // An `eval` in the outer function itself would slow down each use of a global in the packages.
  const variables = ["$fill=($number)=>eval($fillings[$number])"];
  const first = statements.find((statement) => !("directive" in statement))!;
  const head = code.slice(0, inCode(first.start));
  let end = head.length;
  let body = `$fill(${hoisted})();`;
  let filling = hoisted;
  for (const statement of own) {
    // What is inserted right before a statement is no part of it.
    const begin = inCode(statement.start + 1) - 1;
    if (begin > end || filling === hoisted) {
      filling = fillings.open();
      body += `${code.slice(end, begin)}$fill(${filling})();`;
    }
    end = inCode(statement.end);
    const text = code.slice(begin, end);
    if (statement.type === "FunctionDeclaration") {
      variables.push(statement.id.name);
      fillings.add(hoisted, begin, text, `${statement.id.name}=`);
    } else if (statement.type === "VariableDeclaration") {
      variables.push(...statement.declarations.flatMap(({ id }) => namesIn(id)));
      // This makes assignments of the declarations, and keeps their columns.
      fillings.add(filling, begin, text.replace("var", "0, "));
    } else {
      fillings.add(filling, begin, text);
    }
  }
  if (fillings.nextLine > FILLING_LINES_MAX) return undefined;
  const script = `(function ($engine, $built, $fillings) {${head}var ${variables.join()};${body}${code.slice(end)}})`;
  return {
    script: "\n".repeat(FILLING_LINES_MAX) + script,
    fillings: fillings.texts(),
    positions: fillings.positions(),
  };
}

const isFunction = ({ type }: AnyNode): boolean => (FUNCTIONS as readonly string[]).includes(type);

function canMove(statement: Statement): boolean {
  if (statement.type === "ClassDeclaration") return false;
  if (statement.type === "FunctionDeclaration") {
    // Within a function expression, its name is a constant.
    const { name } = statement.id;
    return !within(statement).some((node) => namesIn(assignedBy(node)[0]).includes(name));
  }
  return within(statement, isFunction).every((node) => {
    if (node.type === "VariableDeclaration") return node === statement ? node.kind === "var" : node.kind !== "var";
    return node.type !== "AwaitExpression" && !(node.type === "ForOfStatement" && node.await);
  });
}

/** Gives each statement lines of its own, and moves the bundle's positions there. */
class Fillings {
  nextLine = 2;
  private readonly lines: string[] = [];
  private readonly all: { text: string; line: number }[] = [];
  private readonly entries: Positions["entries"][number][] = [];
  /** The positions that no statement has taken yet, each with its offset in the code; the first one is last. */
  private readonly waiting: { offset: number; file: number; line: number }[];

  constructor(private readonly bundle: Bundle) {
    // The bundle begins in line 2.
    const lineOffsets = [0, 0, 0, ...Array.from(bundle.code.matchAll(/\n/g), ({ index }) => index + 1)];
    const { entries } = bundle.positions;
    this.waiting = entries
      .map(([at, column, file, line]) => ({ offset: lineOffsets[at]! + column, file, line }))
      .reverse();
  }

  open(): number {
    return this.all.push({ text: "", line: 1 }) - 1;
  }

  /** Statements MUST come in the order of their offsets. */
  add(number: number, offset: number, text: string, prefix = ""): void {
    const filling = this.all[number]!;
    // QuickJS puts a default constructor in the first column, which would add it to stack traces.
    let indent = 1;
    filling.text += `${prefix}${"\n".repeat(this.nextLine - filling.line)} ${text};`;
    this.lines.push(...` ${text}`.split("\n"));
    let begin = offset;
    for (const { length } of text.split("\n")) {
      this.movePositions(begin, begin + length, indent);
      indent = 0;
      begin += length + 1;
      filling.line = this.nextLine++;
    }
  }

  /** In a function, top-level code has no name in a stack trace, as in the whole bundle. */
  texts(): string[] {
    return this.all.map(({ text }) => `()=>{${text}}`);
  }

  positions(): Positions {
    return inBytes({ files: this.bundle.positions.files, entries: this.entries }, this.lines);
  }

  private movePositions(begin: number, end: number, indent: number): void {
    const { waiting } = this;
    while ((waiting.at(-2)?.offset ?? Infinity) <= begin) waiting.pop();
    for (let at = waiting.length - 1; at >= 0 && waiting[at]!.offset < end; at--) {
      const { offset, file, line } = waiting[at]!;
      this.entries.push([this.nextLine, indent + Math.max(0, offset - begin), file, line]);
    }
  }
}
