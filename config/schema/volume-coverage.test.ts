import { expect, test } from "bun:test";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../load.ts";

const WORKER = "role: worker\njoin: {tokenFrom: {file: /t}}";
const bucket = (endpoint = "https://s3.lan"): string =>
  `s3: {endpoint: "${endpoint}", bucket: shop, accessKeyId: a, secretAccessKeyFrom: {file: /s}}`;

test.each([
  ["role: single", undefined, "nothing"],
  ["role: single", "", "the cluster"],
  ["role: single", bucket(), "the cluster"],
  ["role: single\nvolumes: {}", "", "the cluster"],
  ["role: single\nvolumes: {}", bucket(), "volumes"],
  ["role: single\nvolumes: {}", bucket("https://s3.lan/s3"), "the cluster"],
  ["role: single\nvolumes: {}", `${bucket()}, volumes: {enabled: false}`, "the cluster"],
  ["role: single\nvolumes: {}", "volumes: {enabled: false}", "the cluster"],
  ["role: single\nvolumes: {}", `${bucket()}, enabled: false`, "nothing"],
  [`${WORKER}\nvolumes: {}`, bucket(), "volumes"],
  [`${WORKER}\nvolumes: {}`, `${bucket()}, volumes: {enabled: false}`, "nothing"],
  [`${WORKER}\nvolumes: {}`, "", "nothing"],
])("%j with the backup block %j backs up %s", (head, block, expected) => {
  const text = `${head}\n${block === undefined ? "" : `backup: {${block}}`}\n`;
  const { document, findings } = parseDocument(text, { nowMs: 0 });
  expect(findings).toEqual([]);
  const backup = document?.backup;
  expect<string>(backup === undefined ? "nothing" : backup.volumes ? "volumes" : "the cluster").toBe(expected);
});

test("writing out the defaults changes nothing", () => {
  const parse = (more: string) =>
    parseDocument(`role: single\nvolumes: {}\nbackup: {${bucket()}${more}}`, { nowMs: 0 });
  expect(parse(", enabled: true, volumes: {enabled: true}").document).toStrictEqual(parse("").document);
});

test("a worker that already runs an empty backup block keeps its document", () => {
  const { document } = parseDocument(`${WORKER}\nbackup: {}\n`, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  expect([document?.role, document?.backup]).toEqual(["worker", undefined]);
});

test("only the text decides against copies, and an inherited value does not", () => {
  const parse = (more: string) =>
    parseDocument(`role: single\nvolumes: {}\nbackup: {${bucket()}${more}}`, {
      nowMs: NOW_MS_FOR_APPLIED_DOCUMENT,
      inherited: { "backup.volumes": { enabled: false } },
    }).document;
  expect([parse("")?.backup?.volumes, parse("")?.declinesVolumeBackups]).toEqual([undefined, undefined]);
  expect(parse(", volumes: {enabled: false}")?.declinesVolumeBackups).toBe(true);
});
