// How the folders here tell the build what they have. Each has a `provided.ts` that exports `PROVIDED`.

/** A module that the build loads before the user's code, if any code refers to one of its names. */
export interface Provided {
  /** Relative to this folder, such as `web/url.js`. */
  readonly module: string;
  /** Its exports of these names become globals. */
  readonly globals?: readonly string[];
  /** Properties, of any object, that it adds or replaces when it is loaded. */
  readonly members?: readonly string[];
  /** Properties that code outside the platform reads without calling them. */
  readonly values?: readonly string[];
  /** Keys, properties or strings in code outside the platform, such as the name of an option. */
  readonly words?: readonly string[];
  /** It is loaded if one of `References.constructions` matches. */
  readonly constructions?: RegExp;
}
