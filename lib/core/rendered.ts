/**
 * A generated file that has not been written yet. Secrets appear as `<secret:FIELD>` placeholders, which an executor
 * fills in when it writes the file.
 */
export interface RenderedFile {
  readonly path: string;
  /** The permission bits, such as 0o600. */
  readonly mode: number;
  readonly owner?: { readonly user: string; readonly group: string };
  readonly content: string;
}

/**
 * Returns the secret's field path if the file consists of only a secret placeholder. The same placeholder inside a
 * user's manifest is ordinary text.
 */
export const findSecretPlaceholderField = ({ content }: RenderedFile): string | undefined =>
  /^<secret:(.+)>\n$/.exec(content)?.[1];
