/**
 * A value that must not reach a log, an error, an argv or JSON by accident: every way of printing it gives
 * the placeholder `<secret:FIELD>`. Only `reveal` gives the text, to be passed on stdin or to a 0600 file.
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

/** Keys in chart values, patches and manifests whose text is most likely one. */
export const SECRET_LIKE = /(?:password|passwd|passphrase|secret|token|api[_-]?key|private[_-]?key)$/i;

/** The query of each URL in a text, replaced: a signed link has its key there. */
export const maskQueries = (text: string, mask: (query: string) => string): string =>
  text.replaceAll(/https?:\/\/[^\s"']+/gi, (url) => url.replace(/(?<=\?).+/, mask));
