import { describe, expect, test } from "bun:test";
import {
  describeInheritedSettings,
  INHERITABLE_PATHS,
  type InheritedSettings,
  readSetting,
  withoutChangedSettings,
} from "./inherited.ts";
import { parseDocument } from "./load.ts";
import { listFieldsMisreadBy, migrateOldDefaults } from "./old-defaults.ts";

const BUCKET = "s3: {endpoint: 'https://s3.lan', bucket: shop, accessKeyId: a, secretAccessKeyFrom: {file: /s}}";
const SINGLE = `role: single\nvolumes: {}\nbackup: {enabled: true, ${BUCKET}}\n`;
const WORKER = "role: worker\njoin: {tokenFrom: {file: /t}}\n";
const OVERLAY = "wireguard: [{name: wg0, address: 10.9.0.7/24, nodeAddress: true, generateKey: true}]\n";

function parse(text: string, inherited?: InheritedSettings) {
  const { document, written, findings } = parseDocument(text, { nowMs: 0, inherited });
  if (document === undefined || written === undefined) throw new Error(JSON.stringify(findings));
  return { document, written };
}

const listOn = (text: string, inherited?: InheritedSettings): readonly string[] =>
  INHERITABLE_PATHS.filter((path) => readSetting(parse(text, inherited).document, path) !== undefined);

describe("a new cluster", () => {
  test("has every setting on without a line for it", () => {
    expect(listOn(SINGLE)).toEqual(INHERITABLE_PATHS);
  });

  test("can turn each setting off", () => {
    const text = `${SINGLE.replace("enabled: true", "volumes: {enabled: false}")}
cluster: {kubeletDirectory: /var/lib/k0s/kubelet}
kubernetes: {encryptSecrets: false, audit: false, podSecurity: {level: privileged}}
node: {kubelet: {seccompDefault: false}}
firewall: {enabled: false}`;
    expect(listOn(text)).toEqual([]);
  });

  test.each([
    ["encryption-provider-config: /usr/own", "kubernetes.encryptSecrets"],
    ["audit-policy-file: /usr/own", "kubernetes.audit"],
    ["audit-log-maxsize: '10'", "kubernetes.audit"],
    ["admission-control-config-file: /usr/own", "kubernetes.podSecurity"],
    ["disable-admission-plugins: PodSecurity", "kubernetes.podSecurity"],
  ])("yields to the argument %s of k0s.patch", (argument, path) => {
    const text = `${SINGLE}k0s: {patch: {spec: {api: {extraArgs: {${argument}}}}}}`;
    expect(listOn(text)).toEqual(INHERITABLE_PATHS.filter((each) => each !== path));
  });

  test.each([
    ["a single node with a null block", "role: single\nfirewall: null", false],
    ["a worker", WORKER, false],
    ["a controller that others may join", "role: controller\n", false],
    ["a worker on an overlay", WORKER + OVERLAY, true],
    ["a worker whose endpoint is on the overlay", `${WORKER}${OVERLAY}cluster: {endpoint: 10.9.0.1}`, true],
    ["a worker whose endpoint is outside the overlay", `${WORKER}${OVERLAY}cluster: {endpoint: 192.0.2.1}`, false],
    ["a worker with members", `${WORKER}firewall: {members: [192.0.2.0/24]}`, true],
  ])("gives %s a firewall only if it knows the members", (_, text, isOn) => {
    expect(listOn(text).includes("firewall")).toBe(isOn);
  });
});

describe("a cluster of an earlier release", () => {
  const inherited = migrateOldDefaults(SINGLE);

  test("keeps every setting off", () => {
    expect(listOn(SINGLE, inherited)).toEqual([]);
    expect(listFieldsMisreadBy("0.2.2", SINGLE, inherited)).toEqual([]);
  });

  test("turns a setting on with the line that the plan shows, and keeps it on without that line", () => {
    const lines = describeInheritedSettings(parse(SINGLE).written, inherited);
    expect(lines).toHaveLength(INHERITABLE_PATHS.length);
    const turnedOn = lines.flatMap((described) => {
      const line = /write `(.*)`/.exec(described)?.[1];
      if (line === undefined) return [];
      const text = line.startsWith("backup") ? SINGLE.replace("enabled: true", line.slice(10, -2)) : SINGLE + line;
      expect(listOn(SINGLE, withoutChangedSettings(inherited, parse(text).written))).toEqual(listOn(text, inherited));
      return listOn(text, inherited);
    });
    expect(turnedOn).toEqual(INHERITABLE_PATHS.slice(1));
  });

  test("keeps a setting off that the file has named and then leaves out", () => {
    const { written } = parse(`${SINGLE}kubernetes: {audit: false}\nfirewall: {enabled: false, members: [192.0.2.1]}`);
    expect(withoutChangedSettings(inherited, written)).toEqual(inherited);
    expect(describeInheritedSettings(written, inherited).join()).not.toMatch(/audit|firewall/);
  });

  test("keeps a setting on that its document had turned on", () => {
    const text = `${SINGLE}kubernetes: {audit: true}\nfirewall: {operators: [192.0.2.1]}`;
    expect(listOn(SINGLE, migrateOldDefaults(text))).toEqual(["kubernetes.audit", "firewall"]);
  });

  test("backs up its volumes if it gets its first backup block later", () => {
    expect(listOn(SINGLE, migrateOldDefaults("role: single\nvolumes: {}"))).toEqual(["backup.volumes"]);
  });
});

describe("release 0.2", () => {
  test("would ignore every default of a new cluster, and a later release none", () => {
    expect(listFieldsMisreadBy("0.2.2", SINGLE, {})).toEqual(INHERITABLE_PATHS);
    expect(listFieldsMisreadBy("0.3.0-dev", SINGLE, {})).toEqual([]);
  });

  test.each([
    ["firewall: {enabled: false}", ["firewall.operators", "firewall.enabled"]],
    ["backup: {keep: 3}", ["backup.enabled"]],
    ["kubernetes: {podSecurity: {}}", ["kubernetes.podSecurity.level"]],
    ["cluster: {endpoint: 192.0.2.9}\nha: {virtualIP: 192.0.2.9/24, authPass: a}", ["ha.enabled"]],
    ["ha: {}\nkubernetes: {audit: true}", []],
  ])("would refuse the right fields of %j", (block, fields) => {
    const old = migrateOldDefaults("role: controller");
    expect(listFieldsMisreadBy("0.2.2", `role: controller\n${block}`, old)).toEqual(fields);
  });
});
