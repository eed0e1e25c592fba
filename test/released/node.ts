/** Recreates a node that an earlier release installed, as it is when this release boots and before k0s has started. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ApplyDependencies } from "../../apply/service/model.ts";
import { parseOwnDocument } from "../../supervisor/node/document/own-document.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { openState, type NodeStateStore } from "../../state/open.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { fakeK0s } from "../support/fake-k0s.ts";

type StoredFile = { readonly mode: string; readonly content: string } | { readonly target: string };

const read = (name: string): Buffer => readFileSync(join(import.meta.dir, "testdata", name));

/** Returns the files that an earlier release wrote on the named node, as pairs of path and file. */
export const readReleasedNodeFiles = (name: string): readonly (readonly [string, StoredFile])[] =>
  Object.entries(JSON.parse(read(`${name}.json`).toString()) as Readonly<Record<string, StoredFile>>);

export const readReleasedNodeDatabase = (name: string): Uint8Array =>
  Bun.gunzipSync(new Uint8Array(read(`${name}.db.gz`)));

export interface ReleasedNode {
  readonly fake: FakeHost;
  readonly state: NodeStateStore;
  readonly gate: ApplyDependencies;
  readonly close: () => void;
}

export function openReleasedNode(name: string): ReleasedNode {
  const directory = mkdtempSync(join(tmpdir(), "corium-released-"));
  const statePaths = { database: join(directory, "corium.db"), marker: join(directory, "bootstrapped") };
  writeFileSync(statePaths.database, readReleasedNodeDatabase(name));
  writeFileSync(statePaths.marker, "");
  const opened = openState(statePaths);
  if (!opened.ok) throw new Error(opened.error.message);
  const state = opened.value;
  const fake = fakeHost({ programs: { k0s: fakeK0s({ slowness: 0 }).program } });
  for (const [path, file] of readReleasedNodeFiles(name)) {
    if ("target" in file) fake.put(path, "", { kind: "symlink", target: file.target });
    else fake.put(path, file.content, { mode: Number.parseInt(file.mode, 8) });
  }
  fake.sync();
  fake.boot();
  for (const path of fake.paths("/etc/systemd/system/").filter((candidate) => candidate.includes(".target.wants/"))) {
    fake.unitTable.set(path.slice(path.lastIndexOf("/") + 1), {
      activeState: "inactive",
      subState: "dead",
      loadState: "loaded",
      isEnabled: true,
      restarts: 0,
      result: "success",
      mainPid: 0,
      journal: [],
    });
  }
  const gate: ApplyDependencies = {
    host: fake,
    paths: nodePaths(),
    state,
    version: "2",
    parse: (text, nowMs) => parseOwnDocument(state, text, { nowMs }),
  };
  return {
    fake,
    state,
    gate,
    close: () => {
      state.close();
      rmSync(directory, { recursive: true });
    },
  };
}
