/** Tests changing the certificate names, VRRP peers and VRRP password on three controllers, one after another. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import {
  vipControllerDocument,
  STORY_K0S_CONFIG_PATH,
  startVipTestCluster,
  type VipTestCluster,
  STORY_VRRP_PASSWORD_FILE,
} from "./vip-controllers.ts";

setDefaultTimeout(60_000);

const NAMES = ["n1", "n2", "n3"];
let site: VipTestCluster;

const each = <T>(read: (name: string) => T): T[] => NAMES.map(read);
const fileOf = (path: string) => (name: string) => site.node(name).machine.text(path) ?? "";
const phaseOf = (name: string): string | undefined => site.node(name).state.operations.list()[0]?.phase;
const textOf = (name: string): string => site.node(name).state.baseline.get()?.document.text ?? "";
const restarts = (): string[] => site.log.flatMap((line) => /^restart (.*)/.exec(line)?.[1] ?? []);
const ROTATE = "cluster vrrp-password n1 n2 n3 --file new.txt --yes";

beforeEach(async () => {
  site = await startVipTestCluster(NAMES, "n1");
  for (const name of NAMES) {
    await site.claim(name);
    // One node has the password inline in its document.
    site.serve(name, vipControllerDocument(name, NAMES, name === "n3" ? "authPass: old-pass" : undefined));
  }
  site.operator.put("new.txt", "new-pass\n");
});

afterEach(async () => {
  const open = each((name) => site.node(name).state.operations.running());
  await site.close();
  expect(open).toEqual([undefined, undefined, undefined]);
});

describe("cctl cluster sans", () => {
  test("updates each node's own document, the virtual IP holder last, and records an event", async () => {
    const result = await site.cctl("cluster sans n1 n2 n3 --add k8s.example.net --add 203.0.113.7", {
      answers: ["y"],
    });
    expect([result.status, restarts()]).toEqual([0, ["n2", "n3", "n1"]]);
    for (const name of NAMES) {
      expect(fileOf(STORY_K0S_CONFIG_PATH)(name)).toContain("k8s.example.net");
      expect(textOf(name)).toContain("# The switch drops multicast.");
      expect(site.node(name).state.events.last().at(-1)).toMatchObject({
        kind: "cluster-changed",
        message: "changed as part of a rolling cluster change: cluster.subjectAltNames",
      });
    }
    const again = await site.cctl("cluster sans n1 n2 n3 --add K8S.example.net --yes");
    expect([again.status, restarts().length]).toEqual([0, 3]);
    await site.cctl("cluster sans n1 n2 n3 --remove k8s.example.net --yes");
    expect(each(fileOf(STORY_K0S_CONFIG_PATH)).join()).not.toContain("k8s.example.net");
  });

  test.each([
    ["n1 n2 --add a.example.net --yes", 1, "all controllers of the cluster must be listed, but n3 is missing"],
    ["n1 n2 n3 --add *.example.net --yes", 1, "cluster.subjectAltNames"],
    ["n1 n2 n3 --yes", 2, "--add, --remove"],
    ["n1 n2 n3 --add a.example.net --confirm-within 2h --yes", 1, "confirmWithin"],
    ["n1 n2 n3 --add a.example.net", 1, "confirmation is required and there is no terminal"],
    ["n1 n2 n3 --add a.example.net --dry-run", 0, ""],
  ])("%s changes nothing", async (line, status, message) => {
    const result = await site.cctl(`cluster sans ${line}`);
    expect(result.err).toContain(message);
    expect([result.status, each(phaseOf)]).toEqual([status, [undefined, undefined, undefined]]);
  });

  test("restarts no controller while another is down", async () => {
    site.controlPlane.silent = ["n3"];
    const result = await site.cctl("cluster sans n1 n2 n3 --add a.example.net --yes");
    expect([result.status, restarts()]).toEqual([1, []]);
    expect(result.err).toContain("no heartbeat from n3");
  });
});

describe("cctl cluster vrrp-peers", () => {
  test("adds a future controller as a peer of all, and makes no node its own peer", async () => {
    const result = await site.cctl("cluster vrrp-peers n1 n2 n3 --add 10.0.0.4 --add 10.0.0.2 --yes");
    expect([result.status, restarts()]).toEqual([0, ["n2", "n3", "n1"]]);
    expect(
      each((name) =>
        fileOf(STORY_K0S_CONFIG_PATH)(name)
          .match(/(?<=- ")10\.0\.0\.\d(?=")/g)
          ?.join(" "),
      ),
    ).toEqual(["10.0.0.2 10.0.0.3 10.0.0.4", "10.0.0.1 10.0.0.3 10.0.0.4", "10.0.0.1 10.0.0.2 10.0.0.4"]);
  });

  test("refuses to remove an active controller from the peers", async () => {
    const result = await site.cctl("cluster vrrp-peers n1 n2 n3 --remove 10.0.0.2 --yes");
    expect([result.status, restarts()]).toEqual([1, []]);
    expect(result.err).toContain("only after the controller has left the cluster");
  });

  test("an apply refuses the node's own address, and peers where it entered service with multicast", async () => {
    site.operator.put("n1.yaml", vipControllerDocument("n1", NAMES).replace("10.0.0.2", "10.0.0.1"));
    expect((await site.cctl("apply n1 --file n1.yaml --yes")).err).toContain("this node's own address");
    site.node("n1").bootstrap(vipControllerDocument("n1", []));
    site.operator.put("n1.yaml", vipControllerDocument("n1", NAMES));
    expect((await site.cctl("apply n1 --file n1.yaml --yes")).err).toContain("was bootstrapped with multicast");
    expect(restarts()).toEqual([]);
  });
});

describe("cctl cluster vrrp-password", () => {
  const expectOldPassword = (): void => {
    expect(each(site.passwordOf)).toEqual(["old-pass", "old-pass", "old-pass"]);
    expect(each(fileOf(STORY_VRRP_PASSWORD_FILE))).toEqual(["old-pass\n", "old-pass\n", "old-pass\n"]);
    expect(textOf("n3")).toContain("old-pass");
  };

  test("restarts the holder last, while a holder that stays up keeps announcing the virtual IP", async () => {
    const result = await site.cctl(ROTATE);
    expect([result.status, each(site.passwordOf)]).toEqual([0, ["new-pass", "new-pass", "new-pass"]]);
    expect(site.log.join(", ")).toBe(
      "announce n1, restart n2, announce n1, announce n2, restart n3, announce n2, restart n1, announce n2",
    );
    expect([...site.holders]).toEqual(["n2"]);
    expect(each(fileOf(STORY_VRRP_PASSWORD_FILE))).toEqual(["new-pass\n", "new-pass\n", "old-pass\n"]);
    expect(textOf("n3")).toContain("authPass: new-pass");
    const { state } = site.node("n1");
    expect(Object.keys(state.baseline.get()?.rendered ?? {})).not.toContain(STORY_VRRP_PASSWORD_FILE);
    const everythingRecorded = JSON.stringify([
      result,
      state.events.last(),
      state.operations.list(),
      state.audit.last(),
    ]);
    expect(everythingRecorded).not.toMatch(/(?:new|old)-pass/);
    expect((await site.cctl("diff n1")).out).not.toContain("secret-changed");
    expect([(await site.cctl(ROTATE)).status, restarts().length]).toEqual([0, 3]);
  });

  test("rolls back all nodes and their files if the last one fails, leaving a single holder", async () => {
    site.node("n1").k0s.poison = "new-pass";
    const result = await site.cctl(ROTATE);
    expect([result.status, each(phaseOf)]).toEqual([1, ["rolled-back", "cancelled", "cancelled"]]);
    expect(result.err).toContain(`n2 (${site.node("n2").address}): rolled back`);
    expectOldPassword();
    expect(restarts()).toEqual(["n2", "n3", "n1", "n1", "n3", "n2"]);
    expect([[...site.holders], site.log.at(-1)]).toEqual([["n1"], "announce n1"]);
  });

  test.each(["nine-long", "#comment", "two words"])(
    "refuses %s as a password without printing it",
    async (password) => {
      site.operator.put("new.txt", password);
      const result = await site.cctl(ROTATE);
      expect([result.status, restarts(), (result.out + result.err).includes(password)]).toEqual([1, [], false]);
      expectOldPassword();
    },
  );

  test("requires the new password to be in a source that the node does not write", async () => {
    site.serve("n2", vipControllerDocument("n2", NAMES, "authPassFrom: { file: /run/vrrp }"));
    site.node("n2").machine.put("/run/vrrp", "old-pass");
    expect((await site.cctl(ROTATE)).err).toContain("put the new secret in the field's source first");
    site.node("n2").machine.put("/run/vrrp", "new-pass");
    expect([(await site.cctl(ROTATE)).status, site.passwordOf("n2")]).toEqual([0, "new-pass"]);
  });

  test.each([
    ["new-pass", "cctl cluster vrrp-password N1 N2 N3"],
    ["far too long", "must be 1 to 8 printable"],
  ])(
    "a password file that holds '%s' does not block other changes on one of several controllers",
    async (password, message) => {
      site.node("n1").machine.put(STORY_VRRP_PASSWORD_FILE, password);
      site.operator.put("n1.yaml", textOf("n1"));
      const same = await site.cctl("apply n1 --file n1.yaml --yes");
      expect([same.status, same.out]).toEqual([0, expect.stringContaining(message)]);
      expect((await site.cctl("diff n1 --file n1.yaml")).status).toBe(5);
      site.operator.put("n1.yaml", textOf("n1").replace("name: shop", "name: shop, subjectAltNames: [a.example.net]"));
      const result = await site.cctl("apply n1 --file n1.yaml --yes");
      expect([result.status, result.out, restarts()]).toEqual([0, expect.stringContaining(message), ["n1"]]);
      expect((await site.cctl("cluster sans n1 n2 n3 --add b.example.net --yes")).status).toBe(0);
      expect(site.passwordOf("n1")).toBe("old-pass");
    },
  );

  test("refuses a changed inline password on one of several controllers", async () => {
    site.operator.put("n3.yaml", textOf("n3").replace("old-pass", "new-pass"));
    const result = await site.cctl("apply n3 --file n3.yaml --yes");
    expect([result.status, result.err, restarts()]).toEqual([
      1,
      expect.stringContaining("cctl cluster vrrp-password"),
      [],
    ]);
  });

  test("the plan of an apply with --secret shows the k0s restart", async () => {
    site.controlPlane.members = ["n1"];
    site.operator.put("n1.yaml", textOf("n1"));
    const APPLY = "apply n1 --file n1.yaml --secret vrrp=new.txt";
    const declined = await site.cctl(APPLY, { answers: ["n"] });
    expect(declined.out).toMatch(/~ ha\.authPassFrom \(safe\)[^]*restarts k0scontroller/);
    expectOldPassword();
    expect([(await site.cctl(`${APPLY} --yes`)).status, site.passwordOf("n1")]).toEqual([0, "new-pass"]);
  });
});
