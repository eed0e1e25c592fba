/**
 * A file as a pure renderer makes it: secrets stand as `<secret:FIELD>` until an executor fills them in at
 * the moment of writing.
 */
export interface RenderedFile {
  readonly path: string;
  /** Permission bits, e.g. 0o600. */
  readonly mode: number;
  readonly owner?: { readonly user: string; readonly group: string };
  readonly content: string;
}

/** The field of a file that is nothing but its secret. The same words inside a user's manifest are only text. */
export const secretFieldOf = ({ content }: RenderedFile): string | undefined => /^<secret:(.+)>\n$/.exec(content)?.[1];
