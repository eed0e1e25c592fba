import { expect, test } from "bun:test";
import { EMPTY_MAP, getTreeValue, type MapTree, toTree } from "./tree.ts";
import { withWorkerBackup } from "./worker-backup.ts";

const s3 = { bucket: "shop" };
const SHARED = { enabled: true, path: "/srv/b", receiver: { address: "vault" }, s3 };

const block = (backup?: object | null): MapTree => toTree({ backup }) as MapTree;
const inherit = (all: object, own?: object | null): unknown =>
  getTreeValue(withWorkerBackup(EMPTY_MAP, block(all), [block(), block(own)]), "backup");

test("a worker inherits backup only if it backs up volumes", () => {
  expect(inherit(SHARED)).toBeUndefined();
  expect(inherit({ ...SHARED, volumes: {} }, null)).toBeUndefined();
  expect(inherit({ ...SHARED, volumes: {} })).toEqual({ enabled: true, s3, volumes: {} });
});

test("a worker that copies to a directory gets no credentials for the bucket", () => {
  expect(inherit(SHARED, { volumes: { path: "/mnt/b" } })).toEqual({ enabled: true, volumes: { path: "/mnt/b" } });
});
