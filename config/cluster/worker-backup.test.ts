import { expect, test } from "bun:test";
import { unwrap } from "../../test/support/unwrap.ts";
import type { InheritedSettings } from "../inherited.ts";
import { parseClusterFile } from "./load.ts";
import { renderMachineDocuments } from "./render.ts";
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

test("a worker gets no bucket while its controllers inherit that volumes are not copied", () => {
  const renderWorker = (backup: object, inherited: InheritedSettings): string => {
    const bucket = { ...s3, accessKeyId: "id", secretAccessKey: "key" };
    const all = { cluster: { endpoint: "192.0.2.11" }, volumes: {}, backup: { s3: bucket, ...backup } };
    const machines = [
      { name: "c1", role: "controller", address: "192.0.2.11" },
      { name: "w1", role: "worker", address: "192.0.2.21" },
    ];
    const { cluster } = parseClusterFile(JSON.stringify({ all, machines }), { nowMs: 0 });
    const facts = { founder: "c1", machines: new Map([["c1", { inherited }]]) };
    return unwrap(renderMachineDocuments(cluster!, facts))[1]?.text ?? "";
  };
  const inherited = { "backup.volumes": { enabled: false } };
  expect(renderWorker({}, {})).toContain("secretAccessKey");
  expect(renderWorker({}, inherited)).not.toContain("backup");
  expect(renderWorker({ volumes: { enabled: true } }, inherited)).toContain("secretAccessKey");
});
