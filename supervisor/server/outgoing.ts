/** What is sent. A text can be sent any number of times. */
export interface Outgoing<Body = string | ReadableStream<Uint8Array>> {
  readonly status: number;
  /** By names in small letters. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Body;
}

/** A success. `Form` is its key in `Answers`: a status, `lines`, `bytes` or `text`. */
export interface Answer<Form, Body> extends Outgoing {
  /** Never there: it carries the types. */
  readonly of?: readonly [Form, Body];
}
