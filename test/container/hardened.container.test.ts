// budget: 1200 s
/** Checks the security settings of `cctl cluster init` on a real k0s, with the application of example 31. */
import { expect } from "bun:test";
import { generateKeyPairSync, sign } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { createTestCa, startTestHttpServer } from "../qemu/harness/http.ts";
import { packTestChart } from "../support/chart-file.ts";
import { examplesDirectory } from "../support/examples.ts";
import { describeRealLife } from "./cluster-life/describe-life.ts";
import type { LifeSite } from "./cluster-life/site.ts";
import { eventually } from "./harness/eventually.ts";
import { WORKLOAD_IMAGE, renderWebServerManifest } from "./harness/workload.ts";

const PASSWORD = "change-me";
const COLLECTED = "/var/tmp/collected.journal";

const run = (site: LifeSite, script: string): Promise<string> => site.node("c1").shell.must(script);
const inHelloPod = (site: LifeSite, script: string): Promise<string> =>
  eventually("the pod to run a command", () =>
    site.node("c1").kubectl(["exec", "deployment/hello", "--", "sh", "-c", script]),
  );

function changeControllers(site: LifeSite, fields: object): void {
  site.file.blocks.controllers = { ...site.file.blocks.controllers, ...fields };
}

async function createCluster(site: LifeSite): Promise<void> {
  const { operator, network } = site.lab;
  const template = await operator.must(["cluster", "init", "--output-file", "-"]);
  const { all, controllers } = parse(template.replaceAll("192.0.2", network.getSiteSegment().prefix));
  const { manifests } = parse(readFileSync(join(examplesDirectory, "31-one-node-application.yaml"), "utf8"));
  const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "hello", namespace: "default" } };
  mkdirSync(join(operator.directory, "secrets"));
  writeFileSync(join(operator.directory, "secrets/hello"), JSON.stringify({ ...secret, stringData: { PASSWORD } }));
  site.file.machines = [{ name: "c1", number: 11, role: "controller+worker" }];
  site.file.blocks = {
    all: { ...all, install: undefined, backup: { enabled: false }, logs: { upload: "http://127.0.0.1:19532" } },
    controllers: { ...controllers, manifests },
  };
  await site.bootAndClaim(site.file.machines);
  const collector = "/usr/lib/systemd/systemd-journal-remote --listen-http=127.0.0.1:19532 --split-mode=none";
  await run(site, `systemd-run -u collector ${collector} --output=${COLLECTED}`);
  await site.apply();
}

async function expectSecretReadCollected(site: LifeSite): Promise<void> {
  await site.node("c1").kubectl(["get", "secret", "hello", "--as", "ann", "--as-group", "system:masters"]);
  const read = `journalctl --file ${COLLECTED} -o cat -t kubernetes-audit`;
  const record = await eventually("the record to arrive", () => run(site, `${read} | grep '"username":"ann"'`));
  expect(JSON.parse(record)).toMatchObject({ verb: "get", objectRef: { resource: "secrets", name: "hello" } });
  expect(await run(site, `${read} | grep -c -e ${PASSWORD} -e ${btoa(PASSWORD)} || true`)).toBe("0");
  expect(await run(site, "journalctl -u k0scontroller | grep -c 'kind.*Event.*auditID' || true")).toBe("0");
}

async function expectExemptionNamed(site: LifeSite): Promise<void> {
  const manifest = renderWebServerManifest("agent").replace('"containers"', '"hostPID":true,"containers"');
  const { addon, bytes } = await packTestChart("agent", manifest);
  writeFileSync(join(site.lab.operator.directory, addon.chart), bytes);
  changeControllers(site, { addons: [{ ...addon, namespace: "agents", timeout: "45s" }] });
  const hint = "add agents to kubernetes.podSecurity.exemptNamespaces";
  expect(/chart agent failed: .*/.exec(await site.apply().catch(String))?.[0]).toContain(hint);
  await eventually("the status to name the exemption", async () =>
    (await site.lab.operator.cctl(["status", "c1"])).stdout.includes(hint),
  );
  changeControllers(site, { kubernetes: { podSecurity: { exemptNamespaces: ["agents"] } } });
  await site.apply();
}

async function expectLoginWithPrivateCa(site: LifeSite): Promise<void> {
  const [ca, keys] = [await createTestCa(), generateKeyPairSync("rsa", { modulusLength: 2048 })];
  const issuer = startTestHttpServer({
    tls: await ca.server(),
    respond: (): Response =>
      Response.json({ issuer: issuer.url, jwks_uri: issuer.url, keys: [keys.publicKey.export({ format: "jwk" })] }),
  });
  site.lab.onClose(() => issuer.stop());
  const extraArgs = { "oidc-issuer-url": issuer.url, "oidc-client-id": "kubernetes" };
  changeControllers(site, { trust: { certificates: [ca.cert] }, k0s: { patch: { spec: { api: { extraArgs } } } } });
  await site.apply();
  const claims = { iss: issuer.url, aud: "kubernetes", sub: "bob", exp: Math.floor(Date.now() / 1000) + 3600 };
  const body = [{ alg: "RS256" }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"));
  const signature = sign("sha256", Buffer.from(body.join(".")), keys.privateKey).toString("base64url");
  const review = { kind: "TokenReview", spec: { token: [...body, signature].join(".") } };
  const argv = ["create", "--raw", "/apis/authentication.k8s.io/v1/tokenreviews", "-f", "-"];
  await eventually("the API server to accept the token", async () =>
    (await site.node("c1").kubectl(argv, JSON.stringify(review))).includes(`${issuer.url}#bob`),
  );
}

async function expectAuditSwitches(site: LifeSite): Promise<void> {
  for (const isOn of [false, true]) {
    changeControllers(site, { kubernetes: { audit: isOn } });
    await site.apply();
    await site.node("c1").kubectl(["create", "configmap", `audit-${isOn}`]);
  }
  const readLog = () =>
    site.lab.operator.must(["logs", "c1", "--unit", "kubernetes-audit", "--grep", '"name":"audit-']);
  await eventually("the change to be recorded", async () => (await readLog()).includes("audit-true"));
  expect(await readLog()).not.toContain("audit-false");
}

describeRealLife("a cluster from cluster init", (step, sideStep) => {
  step("forms, and runs an application with a volume", async (site) => {
    await createCluster(site);
    expect(await inHelloPod(site, "wget -qO- http://admin:$PASSWORD@hello/")).toContain("started at");
  });
  sideStep("refuses a privileged pod", async (site) => {
    const created = site.node("c1").kubectl(["run", "root", "--privileged", "--image", WORKLOAD_IMAGE]);
    expect(await created.catch(String)).toContain('violates PodSecurity "baseline:latest": privileged');
  });
  sideStep("gives a pod a seccomp filter and a PID limit", async (site) => {
    expect(await inHelloPod(site, "unshare -U true 2>&1 || true")).toContain("Operation not permitted");
    const uid = await site.node("c1").kubectl(["get", "pod", "-l", "app=hello", "-o", "jsonpath={..metadata.uid}"]);
    expect(await run(site, `find /sys/fs/cgroup -path '*/pod${uid}/pids.max' -exec cat {} +`)).toBe("4096");
  });
  sideStep("sends the reading of a Secret to the log collector", expectSecretReadCollected);
  sideStep("accepts an OIDC login from an issuer with a CA of trust.certificates", expectLoginWithPrivateCa);
  sideStep("turns the audit log off and on in service", expectAuditSwitches);
  sideStep("names the exemption that an add-on needs, and installs it then", expectExemptionNamed);
});
