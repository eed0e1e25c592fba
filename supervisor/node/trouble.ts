/** The type in which watches report problems to the node's health. */

/** What a watch has found wrong, and not seen mended since. */
export interface Trouble {
  readonly name: string;
  readonly message: string;
}
