/**
 * Records the commands that an operator types and their output, and compares them with a golden file in testdata/.
 * `CORIUM_GOLDEN=write bun test test/stories` rewrites the files; review the diff before committing it.
 */
import { expect } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { FakeHost } from "../support/fake-host.ts";
import { type CctlResult, type CctlRunOptions, runCctl } from "../support/run-cctl.ts";
import type { StoryNode } from "./story-node.ts";

export interface Transcript {
  readonly type: (line: string, options?: CctlRunOptions) => Promise<CctlResult>;
  /** Adds a remark between commands that describes what happened meanwhile. */
  readonly note: (text: string) => void;
  /** Returns all output so far, without normalization. */
  readonly raw: () => string;
  readonly check: (name: string) => void;
}

export function createTranscript(operator: FakeHost, node: StoryNode): Transcript {
  let page = "";
  let raw = "";
  return {
    async type(line, options = {}) {
      const typed = line.replaceAll("ADDRESS", node.address).replaceAll("FINGERPRINT", node.fingerprint);
      const code = node.code();
      const argv = typed.replaceAll("CODE", code).split(" ");
      const result = await runCctl(operator, argv, options);
      raw += result.all;
      page += `$ cctl ${line}\n${normalizeOutput(code === "" ? result.all : result.all.replaceAll(code, "CODE"), node)}[exit ${result.status}]\n\n`;
      return result;
    },
    note: (text) => void (page += `# ${text}\n\n`),
    raw: () => raw,
    check(name) {
      const file = join(import.meta.dir, "testdata", `${name}.txt`);
      if (process.env["CORIUM_GOLDEN"] === "write") writeFileSync(file, page);
      expect(page).toBe(existsSync(file) ? readFileSync(file, "utf8") : "");
    },
  };
}

/** Replaces values that differ between runs with placeholders. */
function normalizeOutput(text: string, node: StoryNode): string {
  return (
    text
      // Progress lines depend on timing, so remove them.
      // oxlint-disable-next-line no-control-regex
      .replace(/\r\u001b\[K(\d+s {2}[^\r\n]*)?/g, "")
      .replaceAll(node.address, "ADDRESS")
      .replaceAll(node.fingerprint, "FINGERPRINT")
      .replace(/SHA256:[A-Za-z0-9+/]{43}/g, "SHA256:…")
      .replace(/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ/g, "TIME")
      .replace(/_\d{8}T\d{6}Z-\w+\.key/g, "_TIME_ID.key")
      .replace(/^\d+ {2}TIME/gm, "SEQ  TIME")
      .replace(/, up \S+$/gm, ", up UPTIME")
      .replace(/expires \d{4}-\d\d-\d\d/g, "expires DAY")
      .replace(/\d+\.\d s$/gm, "0.0 s")
      .replace(operationIds(node), "OPERATION")
  );
}

function operationIds({ state }: StoryNode): RegExp {
  const ids = state.operations.list().map(({ id }) => id.replace(/[^\w-]/g, "."));
  return new RegExp(ids.length === 0 ? "(?!)" : ids.join("|"), "g");
}
