import { expect, test } from "bun:test";
import { realRandom } from "../../lib/host/random.ts";
import { mintAuthority } from "../../lib/pki/issue.ts";
import { fakeCluster } from "../../test/support/fake-cluster.ts";
import { MachineDied } from "../../test/support/fake-host.ts";
import { joinToken, powerOn, services, type World, world } from "../../test/support/first-boot.ts";
import { bootstrap } from "./bootstrap.ts";

const authority = await mintAuthority({ commonName: "cluster", nowMs: Date.UTC(2026, 0, 1), random: realRandom });
const stack = (name: string): string =>
  `{name: ${name}, files: [{name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: ${name}}}"}]}`;
const DOCUMENT = `role: controller
node: {name: n2}
cluster: {endpoint: 192.0.2.10}
join: {token: ${joinToken("controller-bootstrap", authority.certificate, "https://192.0.2.10:9443")}}
network: {cni: custom, handover: {mode: manual, stack: cni}}
manifests: [${stack("cni")}, ${stack("site")}]
`;
const [CNI, SITE] = ["/var/lib/k0s/manifests/cni/a.yaml", "/var/lib/k0s/manifests/site/a.yaml"];

function joining(handedOver: string | undefined): World {
  const of = world(DOCUMENT);
  of.host.setHttp(Object.assign(fakeCluster(authority), { handedOver }).http);
  return of;
}

const stacksOf = ({ host, state }: World) => ({
  onDisk: [CNI, SITE].filter((path) => host.text(path) !== undefined),
  recorded: [CNI, SITE].filter((path) => Object.hasOwn(state.baseline.get()?.rendered ?? {}, path)),
  handedOver: state.handover.done()?.stack,
});
const WITHOUT_CNI = { onDisk: [SITE], recorded: [SITE], handedOver: "cni" };
const WITH_CNI = { onDisk: [CNI, SITE], recorded: [CNI, SITE], handedOver: undefined };

test("a controller that joins after a hand-over leaves the stack out", async () => {
  const of = joining("cni");
  expect(await bootstrap(services(of))).toBe(0);
  expect(stacksOf(of)).toEqual(WITHOUT_CNI);
  expect(of.host.text("/var/lib/k0s/handed-over/cni/a.yaml")).toContain("Namespace");
});

test("a controller that joins before a hand-over has the stack, whatever an earlier attempt recorded", async () => {
  const of = joining(undefined);
  of.state.handover.finish({ stack: "cni", keptAt: "/elsewhere", atMs: 1 });
  expect(await bootstrap(services(of))).toBe(0);
  expect(stacksOf(of)).toEqual(WITH_CNI);
});

test.each(["files.rename /var/lib/k0s/manifests/cni", "systemd.start k0scontroller"])(
  "the stack stays out after a power cut at %s",
  async (call) => {
    const whole = joining("cni");
    const before = whole.host.calls.length;
    await bootstrap(services(whole));
    const of = joining("cni");
    of.host.dieAt(whole.host.calls.findIndex((each) => each.startsWith(call)) + 1 - before, "after");
    await expect(bootstrap(services(of))).rejects.toBeInstanceOf(MachineDied);
    powerOn(of);
    const resumedAt = of.host.calls.length;
    expect(await bootstrap(services(of))).toBe(0);
    expect(stacksOf(of)).toEqual(WITHOUT_CNI);
    // Once k0s may be running, the stack must not be there even for a moment.
    if (call.startsWith("systemd")) expect(of.host.calls.slice(resumedAt)).not.toContain(`files.write ${CNI}`);
  },
);
