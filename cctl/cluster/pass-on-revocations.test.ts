import { expect, test } from "bun:test";
import type { RevokeCertificatesBody } from "../../api/revocation.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { ErrorCode } from "../../lib/core/error-code.ts";
import { ok } from "../../lib/core/result.ts";
import type { NodeClient } from "../client/client.ts";
import type { Run } from "../engine/run.ts";
import { passOnRevocations } from "./pass-on-revocations.ts";

/** Each controller responds with its revoked serial numbers, or fails with an error code. */
async function join(lists: readonly (readonly string[] | ErrorCode)[], refusal?: ErrorCode, hasDocument = false) {
  const [warnings, requests]: [string[], string[][]] = [[], []];
  const controllers = lists.map((list) => ({
    client: {
      get: async () =>
        typeof list === "string"
          ? fail(list, "no list")
          : ok({ json: { revoked: list.map((serial) => ({ issuer: "CN=ca", serial })) } }),
    },
  }));
  const context = { io: { signal: new AbortController().signal }, notify: (text: string) => warnings.push(text) };
  async function post(_path: string, { certificates }: RevokeCertificatesBody) {
    requests.push(certificates.map(({ serial }) => serial));
    return refusal === undefined ? ok({ json: {} }) : fail(refusal, "refused");
  }
  const run = { context, controllers, stopping: [] } as unknown as Run;
  const node = { label: "w1", client: { label: "w1", post } as unknown as NodeClient };
  const result = await passOnRevocations(run, [node], () => hasDocument);
  return { error: result.ok ? undefined : result.error.code, warnings, requests };
}

test("sends each certificate once, and warns about a controller that gave no list", async () => {
  expect(await join([["0a"], ["0a", "0b"], "unreachable"])).toEqual({
    error: undefined,
    warnings: [expect.stringContaining("failed to read the revoked certificates")],
    requests: [["0a", "0b"]],
  });
});

test("fails if no controller gave its list", async () => {
  expect((await join(["unreachable", "unreachable"])).error).toBe("unreachable");
});

test("splits a list that is too long for one request", async () => {
  const { requests } = await join([Array.from({ length: 5_001 }, (_, at) => at.toString(16))]);
  expect([requests.flat().length, requests.every(({ length }) => length <= 5_000)]).toEqual([5_001, true]);
});

test.each([
  ["unreachable", false, "unreachable"],
  ["unreachable", true, undefined],
  ["own-certificate", true, "own-certificate"],
] as const)("a machine that fails with %s (has its document: %p) ends with %p", async (code, hasDocument, error) => {
  expect((await join([["0a"]], code, hasDocument)).error).toBe(error);
});
