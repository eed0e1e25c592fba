/** What a route returns. Unlike a `Response`, one with a string body can be sent any number of times. */
export interface HttpResponse<Body = string | ReadableStream<Uint8Array>> {
  readonly status: number;
  /** The header names are lowercase. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Body;
}

/** A successful response. `Form` is its key in `ResponsesByOperation`: a status code, `lines`, `bytes` or `text`. */
export interface SuccessResponse<Form, Body> extends HttpResponse {
  /** This property is never set. It only carries the type parameters. */
  readonly of?: readonly [Form, Body];
}

export const toFetchResponse = ({ status, headers, body }: HttpResponse): Response =>
  new Response(body === "" ? null : body, { status, headers });
