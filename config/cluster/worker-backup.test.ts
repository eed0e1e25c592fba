import { expect, test } from "bun:test";
import { EMPTY_MAP, getTreeValue, type MapTree, toTree } from "./tree.ts";
import { withWorkerBackup } from "./worker-backup.ts";

const s3 = { endpoint: "https://s3.example.net", bucket: "shop" };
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

const inheritWithVolumes = (all: object): unknown =>
  getTreeValue(withWorkerBackup(toTree({ volumes: {} }) as MapTree, block(all), []), "backup");

test("a worker with volumes inherits the bucket, and nothing if there is no destination for them", () => {
  expect(inheritWithVolumes({ path: "/srv/b", s3 })).toEqual({ s3 });
  expect(inheritWithVolumes({ path: "/srv/b" })).toBeUndefined();
});

test("a worker with volumes inherits the decision against copies, without the bucket", () => {
  expect(inheritWithVolumes({ enabled: false, s3 })).toEqual({ enabled: false });
  expect(inheritWithVolumes({ s3, volumes: { enabled: false } })).toEqual({ volumes: { enabled: false } });
});
