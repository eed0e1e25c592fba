/** Loads the files that released commits wrote (README.md). */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { openCctlStore } from "../../cctl/store/store.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";

export const readFixture = (path: string): Buffer => readFileSync(join(import.meta.dir, "testdata", path));

export const readJsonFixture = <T>(path: string): T => JSON.parse(readFixture(path).toString()) as T;

/** Returns an operator's machine with the store of that commit. Its clock is fixed, so no certificate ever expires. */
export function openReleasedStore(commit: string) {
  const host = fakeHost({ nowMs: Date.UTC(2027, 0, 5) });
  const stored = readJsonFixture<Record<string, { mode: string; content: string }>>(`${commit}/store.json`);
  for (const [path, { mode, content }] of Object.entries(stored))
    host.put(path, content, { mode: Number.parseInt(mode, 8) });
  const { files, clock, random } = host;
  return { files, clock, random, store: openCctlStore(files, "/home/ann/.corium") };
}

interface NodeIdentity {
  readonly address: string;
  readonly fingerprint: string;
}

/** Writes an operator's files for story nodes, each of which has a new port and certificate in every run. */
export function putReleasedFiles<Node extends NodeIdentity>(
  operator: FakeHost,
  released: { readonly nodes: readonly Node[]; readonly files: Readonly<Record<string, string>> },
  findRunning: (node: Node) => NodeIdentity,
): void {
  for (const [path, written] of Object.entries(released.files)) {
    const text = released.nodes.reduce((result, node) => {
      const { address, fingerprint } = findRunning(node);
      return result.replaceAll(node.address, address).replaceAll(node.fingerprint, fingerprint);
    }, written);
    operator.put(path, text);
  }
}

/** Lists the files of the volume repository that a commit wrote, relative to `backup.volumes.path`. */
export const listReleasedRepositoryFiles = (
  commit = "f788c7af",
): readonly (readonly [path: string, content: Buffer])[] =>
  Object.entries(readJsonFixture<Record<string, string>>(`${commit}/volume-repository.json`)).map(([path, base64]) => [
    path,
    Buffer.from(base64, "base64"),
  ]);
