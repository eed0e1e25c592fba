import { expect, test } from "bun:test";
import { realRandom } from "../../lib/host/random.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import { fakeCluster } from "../../test/support/fake-cluster.ts";
import { MachineDied } from "../../test/support/fake-host.ts";
import {
  createFakeJoinToken,
  powerOnFirstBootMachine,
  createFakeBootstrapServices,
  type FirstBootMachine,
  createFirstBootMachine,
} from "../../test/support/first-boot.ts";
import { runBootstrap } from "./bootstrap.ts";

const authority = await createOperatorCa({ commonName: "cluster", nowMs: Date.UTC(2026, 0, 1), random: realRandom });
const stack = (name: string): string =>
  `{name: ${name}, files: [{name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: ${name}}}"}]}`;
const DOCUMENT = `role: controller
node: {name: n2}
cluster: {endpoint: 192.0.2.10}
join: {token: ${createFakeJoinToken("controller-bootstrap", authority.certificate, "https://192.0.2.10:9443")}}
network: {cni: custom, handover: {mode: manual, stack: cni}}
manifests: [${stack("cni")}, ${stack("site")}]
`;
const [CNI, SITE] = ["/var/lib/k0s/manifests/cni/a.yaml", "/var/lib/k0s/manifests/site/a.yaml"];

function joining(handedOver: string | undefined): FirstBootMachine {
  const node = createFirstBootMachine(DOCUMENT);
  node.host.setHttp(Object.assign(fakeCluster(authority), { handedOver }).http);
  return node;
}

const stacksOf = ({ host, state }: FirstBootMachine) => ({
  onDisk: [CNI, SITE].filter((path) => host.text(path) !== undefined),
  recorded: [CNI, SITE].filter((path) => Object.hasOwn(state.baseline.get()?.rendered ?? {}, path)),
  handedOver: state.handover.done()?.stack,
});
const WITHOUT_CNI = { onDisk: [SITE], recorded: [SITE], handedOver: "cni" };
const WITH_CNI = { onDisk: [CNI, SITE], recorded: [CNI, SITE], handedOver: undefined };

test("a controller that joins after a CNI handover leaves out the handed-over stack", async () => {
  const node = joining("cni");
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  expect(stacksOf(node)).toEqual(WITHOUT_CNI);
  expect(node.host.text("/var/lib/k0s/handed-over/cni/a.yaml")).toContain("Namespace");
});

test("a controller that joins before a CNI handover writes the stack, regardless of what an earlier attempt recorded", async () => {
  const node = joining(undefined);
  node.state.handover.finish({ stack: "cni", keptAt: "/elsewhere", atMs: 1 });
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  expect(stacksOf(node)).toEqual(WITH_CNI);
});

test.each(["files.rename /var/lib/k0s/manifests/cni", "systemd.start k0scontroller"])(
  "the handed-over stack stays out after a power loss at %s",
  async (call) => {
    const reference = joining("cni");
    const before = reference.host.calls.length;
    await runBootstrap(createFakeBootstrapServices(reference));
    const node = joining("cni");
    node.host.dieAt(reference.host.calls.findIndex((each) => each.startsWith(call)) + 1 - before, "after");
    await expect(runBootstrap(createFakeBootstrapServices(node))).rejects.toBeInstanceOf(MachineDied);
    powerOnFirstBootMachine(node);
    const resumedAt = node.host.calls.length;
    expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
    expect(stacksOf(node)).toEqual(WITHOUT_CNI);
    // Once k0s may be running, the stack must not be in the manifests directory even briefly.
    if (call.startsWith("systemd")) expect(node.host.calls.slice(resumedAt)).not.toContain(`files.write ${CNI}`);
  },
);
