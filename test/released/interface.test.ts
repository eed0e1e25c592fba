/** Tests that the names and the examples of earlier releases still work (README.md). */
import { expect, test } from "bun:test";
import { gunzipSync } from "node:zlib";
import { CHECK_KINDS } from "../../api/checks/table.ts";
import { isClusterFile, parseClusterFile } from "../../config/cluster/load.ts";
import { parseDocument } from "../../config/load.ts";
import { examplesNowMs } from "../support/examples.ts";
import { readFixture } from "./fixtures.ts";
import { listInterface } from "./interface.ts";

const readCompressed = (path: string): string => gunzipSync(readFixture(path)).toString();

/** The lines of that interface which were removed on purpose. The changelog gives the upgrade step of each. */
const DELIBERATE_BREAKS: readonly string[] = [
  // cctl supplies the key, and a node without one is degraded.
  "finding no-recipients: warning",
  // These mean a certain failure or a lost value, so they are errors in a new document.
  ...[
    "encoding",
    "link-local",
    "no-source",
    "no-value",
    "node-refuses",
    "not-yet",
    "other-region",
    "read-as-comment",
    "schedule-window",
    "split-value",
    "unencrypted",
    "unfilled-secret",
    "unfilled-value",
    "unstable-device",
  ].map((code) => `finding ${code}: warning`),
  // A ZFS pool is refused before a node plans its storage.
  "finding not-in-release",
];

/** Other names of commands, which the help never showed. */
const REMOVED_ALIASES = [
  ...["names", "peers", "password", "private-key", "preshared-key"].map((word) => `cluster ${word}`),
  "ca rotate",
  "confirm-move",
  "moved",
  "recovery-key",
  "unlock",
  "disks",
  "free-member",
  "overrule",
];

test("every command, flag, route, field, code and metric of cb540977 still exists", () => {
  const current = listInterface();
  const released = readCompressed("cb540977/interface.txt.gz")
    .trimEnd()
    .split("\n")
    // No node ever accepted a ZFS pool, so its fields are gone.
    .filter((line) => !line.startsWith("document .zfs[]"));
  const kept = released.filter((line) => !REMOVED_ALIASES.some((name) => `${line} `.startsWith(`cctl ${name} `)));
  expect(kept.filter((line) => !current.has(line)).toSorted()).toEqual(DELIBERATE_BREAKS.toSorted());
});

test("every health check of cb540977 keeps its code and its name", () => {
  const current = Object.entries(CHECK_KINDS).map(([code, { name }]) => `${code}: ${name}`);
  expect(current).toContainValues(readFixture("cb540977/checks.txt").toString().trimEnd().split("\n"));
});

test("the example documents and cluster files of f788c7af, bd874e8a and cb540977 are still valid", () => {
  const examples = ["f788c7af", "bd874e8a", "cb540977"].flatMap((commit) =>
    Object.entries(JSON.parse(readCompressed(`${commit}/examples.json.gz`)) as Record<string, string>),
  );
  // Most examples are the same in all commits.
  const errors = [...new Map(examples.map(([file, text]) => [text, file]))].flatMap(([text, file]) => {
    const { findings } = (isClusterFile(text) ? parseClusterFile : parseDocument)(text, { file, nowMs: examplesNowMs });
    return findings.filter(({ severity }) => severity === "error");
  });
  expect(errors).toEqual([]);
});
