/** The page's only way out: to the `cctl ui` that served it. */
import { type Result, err, ok } from "../../../lib/core/result.ts";
import { type Calls, type FeedLine, type FeedWish, KEY_HEADER, type Problem } from "../model.ts";

const KEY = "key";
const ENDED = "cctl ui does not answer: it has ended. Start it again.";
const NO_SESSION = "This browser is not let in. Open the file that cctl ui has named.";

/** Trades the token of the link for a session, and takes it out of the address bar. */
export async function enter(): Promise<void> {
  const token = /^#token=(.*)$/.exec(location.hash)?.[1];
  if (token === undefined) return;
  history.replaceState(null, "", "/");
  const key = await ask<string>("/session", token);
  if (key.ok) localStorage.setItem(KEY, key.value);
}

function post(path: string, body: unknown, signal: AbortSignal | null): Promise<Response> {
  const headers = { "content-type": "application/json", [KEY_HEADER]: localStorage.getItem(KEY) ?? "" };
  return fetch(path, { method: "POST", headers, body: JSON.stringify(body), signal });
}

async function ask<T>(path: string, body: unknown, signal: AbortSignal | null = null): Promise<Result<T, string>> {
  try {
    const response = await post(path, body, signal);
    if (response.status === 401) return err(NO_SESSION);
    const value: unknown = await response.json();
    return response.ok ? ok(value as T) : err((value as Problem).problem);
  } catch {
    return err(ENDED);
  }
}

export const call = <Name extends keyof Calls>(name: Name, asks: Calls[Name]["asks"], signal?: AbortSignal) =>
  ask<Calls[Name]["gets"]>(`/call/${name}`, asks, signal);

/** Until the feed ends; says why it has. */
export async function follow(
  wish: FeedWish,
  onLines: (lines: readonly FeedLine[]) => void,
  signal: AbortSignal,
): Promise<string> {
  try {
    const reader = (await post("/feed", wish, signal)).body?.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let piece = await reader?.read(); piece?.done === false; piece = await reader?.read()) {
      const texts = (rest + piece.value).split("\n");
      rest = texts.pop() ?? "";
      const rows = texts.map((text) => JSON.parse(text) as FeedLine | Problem);
      onLines(rows.filter((row) => "text" in row));
      const problem = rows.find((row) => "problem" in row);
      if (problem !== undefined) return problem.problem;
    }
    return "the node has ended the stream";
  } catch {
    return ENDED;
  }
}
