/** Loads the files that released commits wrote (README.md). */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { openCctlStore } from "../../cctl/store/store.ts";
import { fakeHost } from "../support/fake-host.ts";

export const readFixture = (path: string): Buffer => readFileSync(join(import.meta.dir, "testdata", path));

export const readJsonFixture = <T>(path: string): T => JSON.parse(readFixture(path).toString()) as T;

/** Returns an operator's machine with the store of that commit. Its clock is fixed, so no certificate ever expires. */
export function openReleasedStore(commit: string) {
  const host = fakeHost({ nowMs: Date.UTC(2027, 0, 2) });
  const stored = readJsonFixture<Record<string, { mode: string; content: string }>>(`${commit}/store.json`);
  for (const [path, { mode, content }] of Object.entries(stored))
    host.put(path, content, { mode: Number.parseInt(mode, 8) });
  const { files, clock, random } = host;
  return { files, clock, random, store: openCctlStore(files, "/home/ann/.corium") };
}
