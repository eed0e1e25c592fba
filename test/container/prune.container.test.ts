// budget: 1800 s
/** Drops objects and stacks from `manifests` on a real k0s, whose applier does the deleting. */
import { expect } from "bun:test";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { until } from "../../sandbox/until.ts";
import { startCctl } from "./cluster-file/run.ts";
import { describeRealLife } from "./cluster-life/describe-life.ts";
import type { LifeSite } from "./cluster-life/site.ts";
import { WORKLOAD_IMAGE } from "./harness/workload.ts";

const MACHINE = { name: "c1", number: 11, role: "controller+worker" } as const;
const WAIT = { limitMs: 5 * 60_000, everyMs: 5_000 };

const inShop = (apiVersion: string, kind: string, name: string, fields: object = {}): object => ({
  apiVersion,
  kind,
  metadata: { name, namespace: "shop" },
  ...fields,
});

function workload(kind: string, name: string, more: object = {}): object {
  const containers = [{ name, image: WORKLOAD_IMAGE, command: ["sleep", "1d"] }];
  const template = { metadata: { labels: { name } }, spec: { terminationGracePeriodSeconds: 20, containers } };
  return inShop("apps/v1", kind, name, { spec: { selector: { matchLabels: { name } }, template, ...more } });
}

const NAMESPACE = { apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } };
const SETTINGS = inShop("v1", "ConfigMap", "settings");
const WEB = workload("Deployment", "web");
const DATABASE = workload("StatefulSet", "db", {
  persistentVolumeClaimRetentionPolicy: { whenDeleted: "Delete" },
  volumeClaimTemplates: [
    {
      metadata: { name: "data" },
      spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Mi" } } },
    },
  ],
});

type Stacks = Readonly<Record<string, readonly object[]>>;

const toManifests = (stacks: Stacks): readonly object[] =>
  Object.entries(stacks).map(([name, objects]) => ({
    name,
    files: [{ name: "all.yaml", content: objects.map((object) => `---\n${JSON.stringify(object)}\n`).join("") }],
  }));

function setStacks(site: LifeSite, stacks: Stacks): void {
  site.file.blocks.controllers = { ha: undefined, manifests: toManifests(stacks) };
  site.file.blocks.all = { ...site.file.blocks.all, volumes: {}, backup: { enabled: false } };
}

const kubectl = (site: LifeSite, words: string): Promise<string> => site.node("c1").kubectl(words.split(" "));

async function expectRollbackRecreates(site: LifeSite): Promise<void> {
  site.file.machines = [MACHINE];
  setStacks(site, { shop: [NAMESPACE, SETTINGS, WEB, DATABASE] });
  await site.bootAndClaim([MACHINE]);
  await site.apply();
  const readUid = (): Promise<string> =>
    kubectl(site, "get -n shop deployment web --ignore-not-found -o jsonpath={.metadata.uid}");
  const uid = await readUid();
  const { operator } = site.lab;
  const running = parse(await site.node("c1").shell.must("cat /etc/corium/config.yaml"));
  const manifests = toManifests({ shop: [NAMESPACE, SETTINGS, DATABASE] });
  writeFileSync(join(operator.directory, "c1.yaml"), stringify({ ...running, manifests }));
  await startCctl(operator, "apply c1 -f c1.yaml --prune shop --confirm-within 10s --yes".split(" ")).finished;
  await until("the Deployment to be created again", async () => !["", uid].includes(await readUid()), WAIT);
}

async function expectObjectDeleted(site: LifeSite): Promise<void> {
  setStacks(site, { shop: [NAMESPACE, SETTINGS, DATABASE] });
  expect(await site.followHint(await site.expectRefusal())).toContain("k0s deletes Deployment/shop/web of stack shop");
  expect(await kubectl(site, "get -n shop deployments,pods -o name")).toBe("pod/db-0\n");
}

async function expectDataRefused(site: LifeSite): Promise<void> {
  setStacks(site, {});
  const output = await site.expectRefusal("--prune", "shop");
  expect(output).toContain("Namespace/shop would take everything in it along");
  expect(output).toContain("StatefulSet/shop/db owns PersistentVolumeClaim/shop/data-db-0");
}

async function expectObjectMoved(site: LifeSite): Promise<void> {
  const readUid = (): Promise<string> => kubectl(site, "get namespace shop -o jsonpath={.metadata.uid}");
  const uid = await readUid();
  setStacks(site, { base: [NAMESPACE], shop: [NAMESPACE, SETTINGS, DATABASE] });
  await site.apply();
  setStacks(site, { base: [NAMESPACE], shop: [SETTINGS, DATABASE] });
  const [, relabel = ""] = /`kubectl (label [^`]*)`/.exec(await site.expectRefusal("--prune", "shop")) ?? [];
  await kubectl(site, relabel);
  await site.apply("--prune", "shop");
  expect(await readUid()).toBe(uid);
}

async function expectTypoCorrected(site: LifeSite): Promise<void> {
  setStacks(site, { base: [NAMESPACE], shop: [SETTINGS, DATABASE, inShop("v1", "ConfigMpa", "more")] });
  await expect(site.apply()).rejects.toThrow("the cluster has no kind ConfigMpa");
  setStacks(site, { base: [NAMESPACE], shop: [SETTINGS, DATABASE, inShop("v1", "ConfigMap", "more")] });
  expect(await site.followHint(await site.expectRefusal())).toContain("nothing is deleted for ConfigMpa/shop/more");
}

async function expectStackDeleted(site: LifeSite): Promise<void> {
  await kubectl(site, "delete -n shop statefulset db");
  setStacks(site, { base: [NAMESPACE] });
  await site.apply("--prune", "shop");
  expect(await kubectl(site, "get -n shop configmaps -o name")).toBe("configmap/kube-root-ca.crt\n");
  const directory = join(site.node("c1").directory, "var/lib/k0s/manifests/shop");
  expect(existsSync(directory)).toBe(true);
  await until("the stack's directory to be removed", async () => !existsSync(directory), WAIT);
  expect(await site.apply("--prune", "shop")).toContain("there is no stack of this name");
}

describeRealLife("an apply with --prune", (step) => {
  step("is rolled back even while a deleted object is still terminating", expectRollbackRecreates);
  step("ends when a dropped Deployment and its pods are gone", expectObjectDeleted);
  step("refuses a Namespace and a StatefulSet that owns its claim", expectDataRefused);
  step("says how to move an object to another stack without deleting it", expectObjectMoved);
  step("corrects a mistyped kind", expectTypoCorrected);
  step("deletes a whole stack, and can run again", expectStackDeleted);
});
