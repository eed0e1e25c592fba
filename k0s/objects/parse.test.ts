import { describe, expect, test } from "bun:test";
import { parseKubectlGet } from "./parse.ts";

const ref = { resource: "applications.argoproj.io", namespace: "argocd", name: "cni" };
const ended = { exitCode: 0, stdout: "", stderr: "", timedOut: false };

describe("parsing kubectl's output for one object", () => {
  test.each(["", "{", '{"metadata":{"name":"cni"}', "null", "[]", '"cni"', "{}", '{"kind":"List","items":[]}'])(
    "exit status 0 with the output %p is inconclusive",
    (stdout) => expect(parseKubectlGet(ref, { ...ended, stdout })).toMatchObject({ is: "unknown" }),
  );

  test("accepts only the object that was requested", () => {
    const printed = (name: string): string => JSON.stringify({ metadata: { name } });
    expect(parseKubectlGet(ref, { ...ended, stdout: printed("cni") }).is).toBe("there");
    expect(parseKubectlGet(ref, { ...ended, stdout: printed("other") }).is).toBe("unknown");
  });

  test("truncates a ten-megabyte error message", () => {
    const found = parseKubectlGet(ref, { ...ended, exitCode: 1, stderr: "x".repeat(10 * 1024 * 1024) });
    expect(found).toEqual({ is: "unknown", why: "x".repeat(300) });
  });

  test("reports that kubectl was killed by a signal", () => {
    expect(parseKubectlGet(ref, { ...ended, exitCode: null })).toEqual({ is: "unknown", why: "kubectl was killed" });
  });
});
