/** The page's HTTP client. It talks only to the `cctl ui` process that served the page. */
import { type Result, err, ok } from "../../../lib/core/result.ts";
import {
  type UiRpcMethods,
  type UiLogFeedLine,
  type LogFeedRequest,
  UI_SESSION_KEY_HEADER,
  type UiErrorBody,
} from "../model.ts";

const SESSION_STORAGE_KEY = "key";
const SERVER_GONE_MESSAGE = "cctl ui is not responding and has probably exited. Start it again.";
const NO_SESSION_MESSAGE = "This browser is not logged in. Open the login file whose path cctl ui printed.";

/** Exchanges the login link's token for a session, and removes the token from the address bar. */
export async function redeemLoginToken(): Promise<void> {
  const token = /^#token=(.*)$/.exec(location.hash)?.[1];
  if (token === undefined) return;
  history.replaceState(null, "", "/");
  const key = await postJson<string>("/session", token);
  if (key.ok) localStorage.setItem(SESSION_STORAGE_KEY, key.value);
}

function post(path: string, body: unknown, signal: AbortSignal | null): Promise<Response> {
  const headers = {
    "content-type": "application/json",
    [UI_SESSION_KEY_HEADER]: localStorage.getItem(SESSION_STORAGE_KEY) ?? "",
  };
  return fetch(path, { method: "POST", headers, body: JSON.stringify(body), signal });
}

async function postJson<T>(path: string, body: unknown, signal: AbortSignal | null = null): Promise<Result<T, string>> {
  try {
    const response = await post(path, body, signal);
    if (response.status === 401) return err(NO_SESSION_MESSAGE);
    const value: unknown = await response.json();
    return response.ok ? ok(value as T) : err((value as UiErrorBody).problem);
  } catch {
    return err(SERVER_GONE_MESSAGE);
  }
}

export const callUiServer = <Name extends keyof UiRpcMethods>(
  name: Name,
  request: UiRpcMethods[Name]["asks"],
  signal?: AbortSignal,
) => postJson<UiRpcMethods[Name]["gets"]>(`/call/${name}`, request, signal);

/** Streams a log or event feed until it ends, and returns the reason why it ended. */
export async function followLogFeed(
  request: LogFeedRequest,
  onLines: (lines: readonly UiLogFeedLine[]) => void,
  signal: AbortSignal,
): Promise<string> {
  try {
    const reader = (await post("/feed", request, signal)).body?.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let chunk = await reader?.read(); chunk?.done === false; chunk = await reader?.read()) {
      const texts = (rest + chunk.value).split("\n");
      rest = texts.pop() ?? "";
      const rows = texts.map((text) => JSON.parse(text) as UiLogFeedLine | UiErrorBody);
      onLines(rows.filter((row) => "text" in row));
      const problem = rows.find((row) => "problem" in row);
      if (problem !== undefined) return problem.problem;
    }
    return "the node closed the stream";
  } catch {
    return SERVER_GONE_MESSAGE;
  }
}
