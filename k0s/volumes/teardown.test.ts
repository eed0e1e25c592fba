/** Runs the provisioner's teardown script with the real shell and tools. */
import { afterEach, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { parseAllDocuments } from "yaml";
import { buildNodeDocument } from "../../test/support/local-volumes.ts";
import { renderManifests } from "../render.ts";

const NAME = "pvc-1_shop_db";
const script = String(
  parseAllDocuments(renderManifests(buildNodeDocument({ volumes: {} }))[0]?.content ?? "")
    .find((object) => object.get("kind") === "ConfigMap")
    ?.getIn(["data", "teardown"]),
);

let root = "";
afterEach(() => rmSync(root, { recursive: true }));

function createVolume(...files: readonly string[]): void {
  root ||= mkdtempSync(`${tmpdir()}/teardown-`);
  mkdirSync(`${root}/${NAME}`, { recursive: true });
  for (const file of files) writeFileSync(`${root}/${NAME}/${file}`, "1");
}

const tearDown = (prelude = ""): number | null =>
  Bun.spawnSync(["sh", "-c", prelude + script], { env: { ...process.env, VOL_DIR: `${root}/${NAME}` } }).exitCode;

const listFiles = (): readonly string[] =>
  readdirSync(root, { recursive: true, withFileTypes: true })
    .flatMap((entry) => (entry.isFile() ? `${entry.parentPath}/${entry.name}`.slice(root.length + 1) : []))
    .map((path) => path.replace(/\/[0-9a-f]{8}\//, "/ID/"))
    .toSorted();

const failMkdir = (error: string): string => `mkdir() { echo "mkdir: ${error}" >&2; return 1; }\n`;

test("keeps the data of each deletion apart, also of one volume, and can be repeated", () => {
  for (const file of ["first", "second"]) {
    createVolume(file);
    expect([tearDown(), tearDown()]).toEqual([0, 0]);
  }
  expect(listFiles()).toEqual([`.corium-deleted/ID/${NAME}/first`, `.corium-deleted/ID/${NAME}/second`]);
  expect(readdirSync(`${root}/.corium-deleted`)).toHaveLength(2);
});

test("keeps nothing of an empty volume", () => {
  createVolume();
  expect([tearDown(), readdirSync(root)]).toEqual([0, []]);
});

test("erases data that it cannot move aside only if the disk is full", () => {
  createVolume("rows");
  expect([tearDown(failMkdir("Input/output error")), listFiles()]).toEqual([1, [`${NAME}/rows`]]);
  expect([tearDown(failMkdir("No space left on device")), readdirSync(root)]).toEqual([0, []]);
});
