/** Tests how strictly k0s decodes a ClusterConfig. See test/contract/program.ts for using a real k0s. */
import { afterAll, describe, expect, test } from "bun:test";
import { parse } from "yaml";
import { createK0sUnderTest, type K0sCommandResult } from "./program.ts";

const k0s = await createK0sUnderTest();
afterAll(() => k0s.dispose());

const head = "apiVersion: k0s.k0sproject.io/v1beta1\nkind: ClusterConfig\nmetadata: {name: k0s}\n";
const validate = (spec: string, more: readonly string[] = []): Promise<K0sCommandResult> =>
  k0s.run(["config", "validate", "-c", "-", ...more], { stdin: `${head}spec: ${spec}\n` });

describe("config create", () => {
  test("prints the defaults, which are valid", async () => {
    const result = await k0s.run(["config", "create"]);
    expect(result.exitCode).toBe(0);
    const config = parse(result.stdout) as { readonly spec: Record<string, Record<string, unknown>> };
    expect(config.spec).toMatchObject({
      api: { port: 6443, k0sApiPort: 9443 },
      network: { provider: "kuberouter", podCIDR: "10.244.0.0/16", serviceCIDR: "10.96.0.0/12" },
      storage: { type: "etcd" },
      telemetry: { enabled: false },
    });
    const again = await k0s.run(["config", "validate", "-c", "-"], { stdin: result.stdout });
    expect(again).toEqual({ exitCode: 0, stdout: "", stderr: "" });
  });
});

describe("config validate silently accepts", () => {
  test.each([
    ["nothing at all", "{}"],
    ["a misspelt key below spec.api: it is dropped", "{api: {extrnalAddress: x}}"],
    ["a misspelt key below spec.network", "{network: {kubeProxy: {moode: nft}}}"],
    ["a misspelt key below spec.storage", "{storage: {type: etcd, ectd: {}}}"],
    ["keys in another case", "{network: {PODCIDR: 10.1.0.0/16}}"],
    ["yes as a boolean: YAML 1.1", "{telemetry: {enabled: yes}}"],
    [
      "a chart with its values as a string",
      '{extensions: {helm: {charts: [{name: a, chartname: r/a, namespace: ns, values: "a: 1"}]}}}',
    ],
    ["an IPv6 external address whose last group is not a port", '{api: {externalAddress: "2001:db8::10"}}'],
    ["kine with sqlite", "{storage: {type: kine}}"],
  ])("%s", async (_name, spec) => {
    expect(await validate(spec)).toEqual({ exitCode: 0, stdout: "", stderr: "" });
  });
  test("another kind, because apiVersion and kind are ignored", async () => {
    const result = await k0s.run(["config", "validate", "-c", "-"], { stdin: "kind: Cluster\nspec: {}\n" });
    expect(result).toMatchObject({ exitCode: 0, stdout: "" });
  });
});

test("panics on the obsolete key interval, but accepts another obsolete key", async () => {
  const result = await validate("{telemetry: {enabled: false, interval: 2m}}");
  expect(result).toMatchObject({ exitCode: 2, stdout: "" });
  expect(result.stderr).toStartWith("panic: runtime error: invalid memory address or nil pointer dereference");
  expect(await validate("{podSecurityPolicy: {a: b}}")).toEqual({ exitCode: 0, stdout: "", stderr: "" });
});

describe("config validate refuses with exit 1 and Error: on stderr", () => {
  const vrrp = (instance: string): string =>
    `{network: {controlPlaneLoadBalancing: {enabled: true, type: Keepalived, keepalived: {vrrpInstances: [${instance}]}}}}`;
  const charts = (chart: string): string => `{extensions: {helm: {charts: [${chart}]}}}`;
  const decodeError = "failed to parse configuration: error unmarshaling JSON: while decoding JSON: json:";
  const balancing = "spec: controlPlaneLoadBalancing:";
  test.each([
    ["an unknown key of spec", "{networks: {}}", `${decodeError} unknown field "networks"`],
    ["an unknown key of extensions", "{extensions: {helms: {}}}", `${decodeError} unknown field "helms"`],
    [
      "an unknown key of a chart",
      charts("{name: a, chartname: r/a, namespace: ns, chart: x}"),
      `${decodeError} unknown field "chart"`,
    ],
    [
      "a number where a string belongs",
      vrrp('{virtualIPs: ["10.0.0.9/24"], authPass: 12345678, interface: eth0}'),
      `${decodeError} cannot unmarshal number into Go struct field ClusterSpec.spec.network.controlPlaneLoadBalancing.keepalived.vrrpInstances.authPass of type string\n`,
    ],
    [
      "an unquoted chart version",
      charts("{name: a, chartname: r/a, namespace: ns, version: 1.20}"),
      `${decodeError} cannot unmarshal number into Go struct field Chart.spec.extensions.helm.charts.version of type string\n`,
    ],
    [
      "an invalid timeout",
      charts("{name: a, chartname: r/a, namespace: ns, timeout: x}"),
      'failed to parse configuration: error unmarshaling JSON: while decoding JSON: time: invalid duration "x"\n',
    ],
    [
      "a provider that does not exist",
      "{network: {provider: cilium}}",
      'spec: network: provider: Unsupported value: "cilium": supported values: "kuberouter", "calico", "custom"\n',
    ],
    [
      "nft as the proxy's mode",
      "{network: {kubeProxy: {mode: nft}}}",
      "spec: network: unsupported mode nft for kubeProxy config\n",
    ],
    [
      "an invalid pod CIDR",
      "{network: {podCIDR: 10.244.0.0}}",
      'spec: network: podCIDR: Invalid value: "10.244.0.0": invalid CIDR address\n',
    ],
    [
      "ranges of two families",
      '{network: {podCIDR: 10.244.0.0/16, serviceCIDR: "fd00::/108"}}',
      'spec: network: podCIDR: Invalid value: "10.244.0.0/16": podCIDR and serviceCIDR must be both IPv4 or IPv6\n',
    ],
    [
      "the unspecified address 0.0.0.0",
      "{api: {address: 0.0.0.0}}",
      'spec: api: address: Invalid value: "0.0.0.0": invalid INADDR_ANY\n',
    ],
    [
      "a port beyond 65535",
      "{api: {port: 70000}}",
      "spec: api: port: Invalid value: 70000: must be between 1 and 65535, inclusive\n",
    ],
    [
      "a virtual IP without a prefix length",
      vrrp("{virtualIPs: [10.0.0.9], authPass: secret, interface: eth0}"),
      `${balancing} VirtualIPs must be a CIDR. Got: 10.0.0.9\n`,
    ],
    [
      "a password of nine bytes",
      vrrp('{virtualIPs: ["10.0.0.9/24"], authPass: "123456789", interface: eth0}'),
      `${balancing} AuthPass must be 8 characters or less\n`,
    ],
    ["no password", vrrp('{virtualIPs: ["10.0.0.9/24"], interface: eth0}'), `${balancing} AuthPass must be defined\n`],
    [
      "peers without a source address",
      vrrp('{virtualIPs: ["10.0.0.9/24"], authPass: x, interface: eth0, unicastPeers: [10.0.0.2]}'),
      `${balancing} UnicastPeers require a valid UnicastSourceIP. Got: \n`,
    ],
    [
      "a chart without a namespace",
      charts("{name: a, chartname: r/a}"),
      "spec: extensions: chart must have TargetNS field not empty\n",
    ],
    [
      "an external address combined with node-local load balancing",
      "{api: {externalAddress: 10.0.0.9}, network: {nodeLocalLoadBalancing: {enabled: true}}}",
      "spec: network.nodeLocalLoadBalancing.enabled: Forbidden: node-local load balancing cannot be used in conjunction with an external Kubernetes API server address\n",
    ],
    [
      "a worker profile with capitals",
      "{workerProfiles: [{name: Big, values: {}}]}",
      'spec: workerProfiles[0].name: Invalid value: "Big": a lowercase RFC 1123 label must',
    ],
    [
      "a profile that sets clusterDNS",
      "{workerProfiles: [{name: a, values: {clusterDNS: [10.0.0.1]}}]}",
      "spec: workerProfiles[0].values.clusterDNS: Forbidden: may not be used in k0s worker profiles\n",
    ],
  ])("%s", async (_name, spec, text) => {
    const result = await validate(spec);
    expect(result).toMatchObject({ exitCode: 1, stdout: "" });
    expect(result.stderr).toStartWith(`Error: ${text}`);
  });
  test("a key given twice", async () => {
    const result = await k0s.run(["config", "validate", "-c", "-"], { stdin: `${head}spec: {}\nspec: {}\n` });
    expect(result.exitCode).toBe(1);
    expect(result.stderr).toEndWith('yaml: unmarshal errors:\n  line 5: key "spec" already set in map\n');
  });
  test("a missing file", async () => {
    const result = await k0s.run(["config", "validate", "-c", "/tmp/none/k0s.yaml"]);
    expect(result.exitCode).toBe(1);
    expect(result.stderr).toBe(
      "Error: failed to read configuration file: open /tmp/none/k0s.yaml: no such file or directory\n",
    );
  });
  test("IPv6 single-stack, unless its feature gate is set", async () => {
    const spec = '{api: {address: "fd00::1"}, network: {podCIDR: "fd01::/108", serviceCIDR: "fd02::/108"}}';
    expect((await validate(spec)).exitCode).toBe(1);
    expect((await validate(spec, ["--feature-gates", "IPv6SingleStack=true"])).exitCode).toBe(0);
  });
});
