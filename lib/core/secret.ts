/**
 * Wraps a value that must not leak into a log, error, argv or JSON. Printing it in any way gives the placeholder
 * `<secret:FIELD>`. Only `reveal` returns the text, for passing on stdin or writing to a 0600 file.
 */
export class Secret {
  readonly field: string;
  readonly #text: string;

  constructor(field: string, text: string) {
    this.field = field;
    this.#text = text;
  }

  reveal(): string {
    return this.#text;
  }

  toString(): string {
    return `<secret:${this.field}>`;
  }

  toJSON(): string {
    return this.toString();
  }

  [Symbol.for("nodejs.util.inspect.custom")](): string {
    return this.toString();
  }
}

/** Matches keys in chart values, patches and manifests whose values are probably secrets. */
export const SECRET_KEY_NAME_PATTERN = /(?:password|passwd|passphrase|secret|token|api[_-]?key|private[_-]?key)$/i;

/** Replaces the query string of every URL in a text, because a signed URL carries its credentials there. */
export const maskUrlQueries = (text: string, mask: (query: string) => string): string =>
  text.replaceAll(/https?:\/\/[^\s"']+/gi, (url) => url.replace(/(?<=\?).+/, mask));
