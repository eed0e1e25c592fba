import { asChecksWithFixes } from "../../test/support/health-checks.ts";
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { KUBELET_DIRECTORIES } from "../../config/kubernetes/kubelet-directory.ts";
import type { ConfigReason } from "../../api/wire.ts";
import { parseDocument } from "../../config/load.ts";
import { diffFields } from "../../diff/fields.ts";
import { runK0sCommand } from "../../k0s/call.ts";
import { acquireUpgradeLease } from "../../k0s/cluster/lease.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { realRandom } from "../../lib/host/random.ts";
import { createOperatorCa, issueClientCertificate } from "../../lib/pki/issue.ts";
import { createInMemoryState } from "../../state/open.ts";
import { beginOperation } from "../../state/runner.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s, k0sError } from "../../test/support/fake-k0s.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { redateCertificate } from "../../test/support/redate-certificate.ts";
import { DAY_MS } from "../node/identity/certificate-validity.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { createCertificateRenewalWatcher } from "./renewal-watch.ts";

setDefaultTimeout(120_000);

const MINUTE_MS = 60_000;
const YEAR_MS = 365 * DAY_MS;
const START_MS = Date.UTC(2026, 0, 1);
const UNIT = "k0scontroller.service";
const PKI = "/var/lib/k0s/pki";
const authority = await createOperatorCa({ commonName: "ca", nowMs: START_MS - 2 * YEAR_MS, random: realRandom });
const leaf = await issueClientCertificate({ authority, name: "x", role: "admin", nowMs: START_MS, random: realRandom });

/** Creates one of three controllers, whose k0s issues a certificate at each start as the real one does. */
async function createController({ fields = "", lifetimeMs = YEAR_MS } = {}) {
  const k0s = fakeK0s({ slowness: 0, controlPlane: { members: ["n1", "n2", "n3"], leader: "n1" } });
  const files = {
    [`${PKI}/ca.crt`]: authority.certificate,
    [`${PKI}/ca.key`]: authority.privateKey,
    "/etc/k0s/k0s.yaml": "{}",
  };
  const host = fakeHost({ nowMs: START_MS, programs: { k0s: k0s.program }, files });
  const state = createInMemoryState();
  recordBaseline(state, `role: controller+worker\n${fields}`);
  const issue = async (name: string): Promise<void> => {
    const fromMs = host.clock.nowMs() - 5 * MINUTE_MS;
    host.put(
      `${PKI}/${name}.crt`,
      await redateCertificate(leaf.certificate, authority.privateKey, fromMs, fromMs + lifetimeMs),
    );
  };
  await runK0sCommand(host, ["install", "controller"]);
  await host.systemd.start(UNIT);
  await issue("server");
  /** The holder of the Lease at each restart. */
  const restarts: unknown[] = [];
  const restart: typeof host.systemd.restart = async (unit) => {
    restarts.push(k0s.kube.lease?.["holderIdentity"]);
    await issue("server");
    return host.systemd.restart(unit);
  };
  const reasons: ConfigReason[] = [];
  const readDocument = createCurrentDocumentReader(state);
  const ports = { host: { ...host, systemd: { ...host.systemd, restart } }, state, paths: nodePaths(), version: "1" };
  const watcher = createCertificateRenewalWatcher({
    ...ports,
    memoryPath: "/run/renewal.json",
    emit: () => undefined,
    document: () => readDocument()?.document,
    readConfig: async () => ({ reasons }),
  });
  /** Returns the number of restarts so far. */
  const pollAfter = async (ms: number): Promise<number> => {
    await host.clock.sleep(ms);
    await watcher.round();
    return restarts.length;
  };
  const pollWithDaysLeft = (days: number): Promise<number> =>
    pollAfter(START_MS + YEAR_MS - days * DAY_MS - host.clock.nowMs());
  const problem = (): string => asChecksWithFixes(watcher.healthProblems())[0]?.message ?? "";
  return { host, k0s, state, ports, reasons, restarts, issue, pollAfter, pollWithDaysLeft, problem };
}

test("restarts k0s once at 90 days, under the Lease and as an operation, and runs no program before", async () => {
  const { host, k0s, state, restarts, pollWithDaysLeft } = await createController();
  const before = host.calls.length;
  expect(await pollWithDaysLeft(91)).toBe(0);
  expect(host.calls.slice(before).filter((call) => /^(exec|systemd)/.test(call))).toEqual([]);
  expect([await pollWithDaysLeft(89), await pollWithDaysLeft(1)]).toEqual([1, 1]);
  expect(restarts).toEqual(["the certificate renewal of n1"]);
  expect(k0s.kube.lease?.["holderIdentity"]).toBe("");
  expect(state.operations.list()).toMatchObject([{ kind: "certificate-renew", phase: "succeeded" }]);
});

describe("until the last seven days, it waits", () => {
  test("for a silent controller", async () => {
    const { k0s, state, pollWithDaysLeft, problem } = await createController();
    k0s.controlPlane.silent = ["n3"];
    expect([await pollWithDaysLeft(80), problem()]).toEqual([0, ""]);
    expect([await pollWithDaysLeft(8), problem()]).toEqual([0, expect.stringContaining("no heartbeat from n3")]);
    expect(state.events.last()).toHaveLength(1);
    expect(k0s.kube.lease?.["holderIdentity"]).toBe("");
    expect([await pollWithDaysLeft(6), problem()]).toEqual([1, ""]);
  });

  test.each(["etcd member-list", "kubectl get leases"])("if %s fails", async (command) => {
    const { k0s, pollWithDaysLeft } = await createController();
    k0s.on(command, k0sError("connection refused"));
    expect([await pollWithDaysLeft(8), await pollWithDaysLeft(6)]).toEqual([0, 1]);
  });

  test("if its clock is ahead of the other controllers' clocks", async () => {
    const { k0s, pollWithDaysLeft, problem } = await createController();
    k0s.on("kubectl get leases", (_, run) => {
      const output = run();
      return typeof output === "string"
        ? output.replaceAll('"holderIdentity"', '"renewTime":"2026-01-02T00:00:00Z",$&')
        : output;
    });
    expect([await pollWithDaysLeft(8), problem()]).toEqual([0, expect.stringContaining("ahead of the clock of n2")]);
  });

  test.each(["held", "unreadable"])("for a Lease that is %s, and then for two more hours", async (lease) => {
    const { host, k0s, pollAfter, pollWithDaysLeft } = await createController();
    if (lease === "held") await acquireUpgradeLease(host, "n2", YEAR_MS / 1000);
    else k0s.on("kubectl get lease", k0sError("connection refused"));
    expect([await pollWithDaysLeft(80), await pollWithDaysLeft(8), await pollWithDaysLeft(6)]).toEqual([0, 0, 0]);
    expect([await pollAfter(119 * MINUTE_MS), await pollAfter(2 * MINUTE_MS)]).toEqual([0, 1]);
  });
});

test("restarts at once if the certificates have expired and the API server is therefore unreachable", async () => {
  const { k0s, pollWithDaysLeft } = await createController();
  k0s.on("kubectl get lease", k0sError("x509: certificate has expired or is not yet valid"));
  expect(await pollWithDaysLeft(-365)).toBe(1);
});

test.each([...KUBELET_DIRECTORIES])(
  "replaces its own expired kubelet certificate behind the symlink in %s",
  async (root) => {
    const { host, state, pollAfter } = await createController();
    const [path, target] = [`${root}/pki/kubelet-client-current.pem`, `${root}/pki/dated.pem`];
    host.put(target, await redateCertificate(leaf.certificate, authority.privateKey, START_MS - YEAR_MS, START_MS));
    await host.files.symlink(target, path);
    const clusters = [{ cluster: { server: "https://localhost:6443", "certificate-authority": `${PKI}/ca.crt` } }];
    const users = [{ user: { "client-certificate": path, "client-key": path } }];
    host.put("/var/lib/k0s/kubelet.conf", JSON.stringify({ clusters, users }));
    host.setHttp(async ({ url }) => ok({ url, status: 200, body: new Uint8Array() }));
    expect([await pollAfter(MINUTE_MS), await pollAfter(DAY_MS)]).toEqual([1, 1]);
    expect(state.operations.list()).toMatchObject([{ phase: "succeeded" }]);
    expect(await host.files.readlink(path)).toEqual(ok(target));
  },
);

describe("even with expired certificates, it does not restart", () => {
  test("if the document turns renewal off", async () => {
    const { pollWithDaysLeft } = await createController({ fields: "k0s: { certificateRenewal: manual }" });
    expect(await pollWithDaysLeft(-1)).toBe(0);
  });

  test.each([
    ["file-changed", "/etc/k0s/k0s.yaml", "cctl restart NODE k0scontroller"],
    ["unit-changed", UNIT, "cctl restart NODE k0scontroller"],
    ["mount-changed", "/srv", "might not start again"],
  ] as const)("with %s %s", async (code, path, text) => {
    const { reasons, pollWithDaysLeft, problem } = await createController();
    reasons.push(
      { code: "document-edited", message: "", class: "restarts-k0s" },
      { code: "file-changed", message: "", path: "/etc/hosts" },
      { code, path, message: "" },
    );
    expect([await pollWithDaysLeft(-1), problem()]).toEqual([0, expect.stringContaining(text)]);
    reasons.pop();
    expect(await pollWithDaysLeft(-2)).toBe(1);
  });

  test("if k0s has renewed them in the meantime", async () => {
    const { k0s, issue, pollWithDaysLeft } = await createController();
    k0s.on("kubectl get lease", () => issue("server"));
    expect(await pollWithDaysLeft(-1)).toBe(0);
  });

  test("if k0s would reinstall an add-on", async () => {
    const fields = "addons: [{ name: web, chart: 'oci://r.example/web', version: 1.0.0, namespace: web }]";
    const { pollWithDaysLeft, problem } = await createController({ fields });
    expect([await pollWithDaysLeft(-1), problem()]).toEqual([0, expect.stringContaining("reinstall the add-on web")]);
  });

  test.each(["is stopped", "is held back", "is being changed"])("a k0s that %s", async (condition) => {
    const { host, k0s, ports, pollWithDaysLeft } = await createController();
    if (condition === "is stopped") await host.systemd.stop(UNIT);
    else if (condition === "is held back") host.put("/run/corium/apply-open", "");
    else beginOperation(ports, "apply", { kind: "local" });
    expect([await pollWithDaysLeft(-1), k0s.kube.lease]).toEqual([0, undefined]);
  });

  test("if the clock is behind the confirmed time, or past the end of the cluster CA", async () => {
    const { host, state, pollAfter, problem } = await createController();
    state.meta.raiseTimeFloor(START_MS);
    host.setNow(START_MS - YEAR_MS);
    expect([await pollAfter(MINUTE_MS), problem()]).toEqual([0, expect.stringContaining("the clock is behind")]);
    host.setNow(START_MS + 40 * YEAR_MS);
    expect([await pollAfter(MINUTE_MS), problem()]).toEqual([0, expect.stringContaining("k0s ca has expired")]);
  });
});

describe("there is no loop of restarts", () => {
  test("with a clock that jumps back and forth all day", async () => {
    const { host, restarts, pollAfter } = await createController();
    for (let jump = 1; jump <= 144; jump += 1) {
      host.setNow(START_MS + (jump % 2) * 2 * YEAR_MS);
      await pollAfter(10 * MINUTE_MS);
    }
    expect(restarts).toHaveLength(4);
  });

  test.each([
    [25, 5],
    [6, 0],
  ])("with a lifetime of %d minutes: %d restarts in an hour", async (minutes, count) => {
    const { restarts, pollAfter } = await createController({ lifetimeMs: minutes * MINUTE_MS });
    for (let minute = 0; minute < 59; minute += 1) await pollAfter(MINUTE_MS);
    expect(restarts).toHaveLength(count);
  });

  test("for a certificate that k0s does not renew, while the others are still renewed", async () => {
    const { state, issue, pollWithDaysLeft, problem } = await createController();
    await issue("ccm");
    expect([await pollWithDaysLeft(80), await pollWithDaysLeft(-1)]).toEqual([1, 1]);
    expect(state.operations.list()).toMatchObject([{ phase: "failed" }]);
    expect(problem()).toContain("did not renew k0s ccm");
    expect(await pollWithDaysLeft(-200)).toBe(2);
  });
});

test("turning renewal off counts as a change, so that an apply records it", () => {
  const parse = (fields: string) => parseDocument(`role: single\n${fields}`, { nowMs: START_MS }).document ?? {};
  const { changes } = diffFields(parse(""), parse("k0s: { certificateRenewal: manual }"));
  expect(changes).toMatchObject([{ path: "k0s.certificateRenewal", new: "manual" }]);
});
