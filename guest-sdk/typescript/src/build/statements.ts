// Parses bundles, and takes the statements that an earlier bundle had from that one.
//
// Nearly all of a bundle is packages, which an edit moves but does not change. A statement is recognised by its whole
// text, so it does not matter which file it came from, or why that file has changed.

import { type AnyNode, Parser, type Statement, tokTypes, type TokenType } from "acorn";
import { divide, type Piece, within } from "./syntax.js";

/** Statements are looked up by their beginning. Shorter ones are parsed each time. */
const HEAD_LENGTH = 24;
/** Generated code may have thousands of statements with the same beginning. */
const SAME_HEAD_MAX = 256;

interface KnownStatement extends Piece {
  text: string;
  /** The number of the last bundle that had it. */
  bundle: number;
}

/** The members of acorn's parser that its plugins use. Its declarations leave them out. */
interface ParserInternals {
  start: number;
  end: number;
  pos: number;
  type: TokenType;
  exprAllowed: boolean;
  context: unknown[];
  next(): void;
  parse(): AnyNode;
  parseBlock(isNewScope?: boolean, node?: unknown, exitsStrict?: boolean): AnyNode;
  parseStatement(context: unknown, isTopLevel?: boolean, exports?: unknown): Statement;
}

const PlainParser = Parser as unknown as new (options: { ecmaVersion: "latest" }, code: string) => ParserInternals;

/** Returns the statement at an offset. It calls `parse` unless it knows the statement. */
type StatementSource = (offset: number, parse: () => Statement) => Statement;

/** Asks a source for the statements of the first function, which is the one that esbuild puts around a bundle. */
class BundleParser extends PlainParser {
  private isAtTop = false;
  /** The depth of the tokenizer's stack between those statements. */
  private topDepth = 0;

  constructor(
    code: string,
    private readonly source: StatementSource,
  ) {
    super({ ecmaVersion: "latest" }, code);
  }

  override parseBlock(isNewScope?: boolean, node?: unknown, exitsStrict?: boolean): AnyNode {
    const isFirstFunction = isNewScope === false && this.topDepth === 0;
    if (isFirstFunction) {
      this.topDepth = this.context.length;
      this.isAtTop = true;
    }
    const block = super.parseBlock(isNewScope, node, exitsStrict);
    this.isAtTop = false;
    return block;
  }

  override parseStatement(context: unknown, isTopLevel?: boolean, exports?: unknown): Statement {
    if (!this.isAtTop) return super.parseStatement(context, isTopLevel, exports);
    this.isAtTop = false;
    const statement = this.source(this.start, () => super.parseStatement(context));
    if (this.start < statement.end) this.skipTo(statement.end);
    this.isAtTop = true;
    return statement;
  }

  /** Goes on as after a semicolon. */
  private skipTo(offset: number): void {
    this.pos = offset;
    this.end = offset;
    this.type = tokTypes.semi;
    this.exprAllowed = true;
    this.context.length = this.topDepth;
    this.next();
  }
}

export class StatementCache {
  /** The length of all statements that had to be parsed so far. */
  parsedLength = 0;
  private readonly byHead = new Map<string, KnownStatement[]>();
  private bundle = 0;

  /** This moves nodes out of earlier trees, which must not be used afterwards. */
  parse(code: string): AnyNode {
    this.bundle++;
    const statements: Piece[] = [];
    const parser = new BundleParser(code, (offset, parse) => {
      const piece = this.take(code, offset) ?? this.add(code, parse());
      statements.push(piece);
      return piece.root as Statement;
    });
    const tree = parser.parse();
    divide(tree, statements);
    return tree;
  }

  /** Keeps only the statements of the last bundle. */
  forgetOthers(): void {
    for (const [head, statements] of this.byHead) {
      const kept = statements.filter(({ bundle }) => bundle === this.bundle);
      if (kept.length > 0) this.byHead.set(head, kept);
      else this.byHead.delete(head);
    }
  }

  private take(code: string, offset: number): Piece | undefined {
    const candidates = this.byHead.get(code.slice(offset, offset + HEAD_LENGTH));
    const isHere = (text: string): boolean => code.slice(offset, offset + text.length) === text;
    const found = candidates?.find(({ bundle, text }) => bundle !== this.bundle && isHere(text));
    if (!found) return undefined;
    found.bundle = this.bundle;
    move(found, offset - found.root.start);
    return found;
  }

  private add(code: string, root: Statement): Piece {
    const text = code.slice(root.start, root.end);
    const statement = { root, nodes: within(root), text, bundle: this.bundle };
    this.parsedLength += text.length;
    if (text.length >= HEAD_LENGTH && isClosed(root, text)) {
      const head = text.slice(0, HEAD_LENGTH);
      const others = this.byHead.get(head) ?? [];
      if (others.length < SAME_HEAD_MAX) this.byHead.set(head, [...others, statement]);
    }
    return statement;
  }
}

/** Whether no text after a statement can become a part of it, as an `else` can. */
function isClosed({ type }: Statement, text: string): boolean {
  if (type === "FunctionDeclaration" || type === "ClassDeclaration") return true;
  return (type === "VariableDeclaration" || type === "ExpressionStatement") && text.endsWith(";");
}

function move({ nodes }: Piece, distance: number): void {
  if (distance === 0) return;
  for (const node of nodes) {
    node.start += distance;
    node.end += distance;
  }
}
