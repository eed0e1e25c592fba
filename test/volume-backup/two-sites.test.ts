// budget: 900 s
// needs: root, restic, S3 server
/**
 * Two sites from one template have the same cluster name, node name, claim and key, and share a bucket. Each case
 * takes about half a minute; CORIUM_SITE_CASES sets their number.
 */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import fc from "fast-check";
import { computeClusterId } from "../../lib/archive/cluster-id.ts";
import type { ExecRequest, ExecResult } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { readRepositoryIdentity } from "../../supervisor/volume-backup/records.ts";
import { BUCKET, startBucket } from "../container/dead-site/bucket.ts";
import { TEST_S3_CREDENTIALS } from "../support/s3-server.ts";
import {
  createVolumeNode,
  execReal,
  initQuickly,
  removeTemporaryDisks,
  resticCommandOf,
  type VolumeNode,
} from "./node.ts";
import { downloadDefaultCopy, restoreMachine } from "./restore.ts";

const YEAR_MS = 365 * 86_400_000;
const CASES = Number(process.env["CORIUM_SITE_CASES"] ?? 1);

const bucket = await startBucket();
const endpoint = `http://127.0.0.1:${bucket.httpPort}`;
const login = { accessKeyId: TEST_S3_CREDENTIALS.id, secretAccessKey: TEST_S3_CREDENTIALS.secret };
afterAll(bucket.stop);
afterAll(removeTemporaryDisks);

/** Creates the repository locally, with a key that is quick to open, and uploads it. */
async function initInBucket(request: ExecRequest, directory: string): Promise<ExecResult> {
  const result = await initQuickly({ ...request, argv: ["restic", `--repo=${directory}`, "init"] }, directory);
  const prefix = request.argv[1]?.replace(`--repo=s3:${endpoint}`, "");
  for (const name of ["config", ...readdirSync(`${directory}/keys`).map((key) => `keys/${key}`)])
    await bucket.request(`${prefix}/${name}`, { method: "PUT", body: readFileSync(`${directory}/${name}`) });
  return result;
}

const stepArbitrary = fc.record({
  site: fc.constantFrom(0, 1),
  before: fc.constantFrom("nothing", "nothing", "replace the machine", "create the claim again"),
  clockYears: fc.constantFrom(0, 0, -17, -1, 1, 10),
  killedAtCall: fc.option(fc.integer({ min: 1, max: 10 }), { freq: 2, nil: Infinity }),
});

function createSite(name: string, folder: string) {
  const authority = `-----BEGIN CERTIFICATE-----\n${btoa(name)}\n-----END CERTIFICATE-----\n`;
  const clusterId = computeClusterId(authority);
  const [volumes, lastGood, repositories] = [[`pvc-${name}_shop_db`], new Map<string, string>(), new Set<unknown>()];
  function createMachine(): VolumeNode {
    const s3 = { ...login, endpoint, bucket: BUCKET, folder };
    const machine = createVolumeNode({ volumes: { path: undefined, keep: 1 }, backup: { s3 } });
    const files = { ...machine.host.files };
    machine.host.files.readText = async (path, options) =>
      path.endsWith("/pki/ca.crt") ? ok(authority) : files.readText(path, options);
    return machine;
  }
  let node = createMachine();
  const pathOf = (volume = ""): string => `${node.root}/volumes/${volume}`;
  const readRows = (path: string): string => readFileSync(`${path}/rows`, "utf8");

  return {
    createClaimAgain: (round: number) => volumes.push(`pvc-${name}${round}_shop_db`),
    /** The leftover volumes are not in the cluster any more, so they stay behind. */
    async replaceMachine(): Promise<void> {
      volumes.splice(0, volumes.length - 1);
      const [volume = "", oldPath] = [volumes[0], pathOf(volumes[0])];
      node = createMachine();
      const { items, opened } = await restoreMachine(node, clusterId, [oldPath]);
      expect(items[0]?.action === "restore" ? readRows(pathOf(volume)) : undefined).toBe(lastGood.get(volume));
      expect(opened.filter((each) => !repositories.has(each))).toEqual([]);
    },
    async backUp(round: number, clockYears: number, killedAtCall: number): Promise<void> {
      for (const volume of volumes) {
        mkdirSync(pathOf(volume), { recursive: true });
        writeFileSync(`${pathOf(volume)}/rows`, `${volume} in round ${round}`);
      }
      const nowMs = (): number => Date.now() + clockYears * YEAR_MS;
      node.host.clock = { ...node.host.clock, nowMs };
      let [calls, path] = [0, ""];
      node.hooks.restic = (request) => {
        if ((calls += 1) === killedAtCall) return Promise.reject(new Error("killed"));
        const command = resticCommandOf(request);
        if (command === "init") return initInBucket(request, mkdtempSync(`${node.root}/repository-`));
        if (command === "tag") lastGood.set(path.slice(path.lastIndexOf("/") + 1), readRows(path));
        if (command !== "backup") return undefined;
        path = request.argv.at(-1) ?? "";
        const time = `--time=${new Date(nowMs()).toISOString().slice(0, 19).replace("T", " ")}`;
        return execReal({ ...request, argv: request.argv.toSpliced(-2, 0, time) });
      };
      expect(await node.run().catch(String)).toBe(calls < killedAtCall ? "ok" : "Error: killed");
      node.hooks.restic = undefined;
      node.host.clock = { ...node.host.clock, nowMs: Date.now };
      repositories.add(readRepositoryIdentity(node.state)?.name);
    },
    async expectLastGoodCopies(): Promise<void> {
      for (const volume of volumes.filter((each) => lastGood.has(each))) {
        const { path, opened } = await downloadDefaultCopy(node, clusterId, pathOf(volume));
        expect(readRows(path)).toBe(lastGood.get(volume) ?? "");
        expect(opened.filter((each) => !repositories.has(each))).toEqual([]);
      }
    },
  };
}

test("every default restore gives the volume's last good copy, whatever the clocks and the other site did", async () => {
  const property = fc.asyncProperty(fc.array(stepArbitrary, { minLength: 12, maxLength: 12 }), async (steps) => {
    const folder = crypto.randomUUID();
    const sites = [createSite("a", folder), createSite("b", folder)] as const;
    for (const [round, { site, before, clockYears, killedAtCall }] of steps.entries()) {
      if (before === "replace the machine") await sites[site].replaceMachine();
      if (before === "create the claim again") sites[site].createClaimAgain(round);
      await sites[site].backUp(round, clockYears, killedAtCall);
      await sites[site].expectLastGoodCopies();
    }
    for (const site of sites) await site.replaceMachine();
    removeTemporaryDisks();
  });
  await fc.assert(property, { numRuns: CASES, endOnFailure: true });
}, 850_000);
