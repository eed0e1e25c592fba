import { expect, test } from "bun:test";
import { parseDocument } from "../load.ts";

const [ANN, BOB] = ["A", "B"].map((letter) => `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${letter.repeat(43)}`);
const single = (blocks: string): string => `role: single\n${blocks}\n`;
const findingsOf = (text: string) => parseDocument(text, { nowMs: 0 }).findings;

test.each([
  ["node: {modules: [nbd.ko]}", "node.modules[0]"],
  ["node: {modules: [-r]}", "node.modules[0]"],
  ["node: {modules: ['nbd max_part=8']}", "node.modules[0]"],
  ["node: {kubelet: {maxPods: 251}}", "node.kubelet.maxPods"],
  ["node: {kubelet: {reserved: {cpu: 0.0005}}}", "node.kubelet.reserved.cpu"],
  ["node: {kubelet: {reserved: {cpu: '1 --v=9'}}}", "node.kubelet.reserved.cpu"],
  ["node: {kubelet: {reserved: {memory: 512m}}}", "node.kubelet.reserved.memory"],
  ["node: {kubelet: {eviction: {disk: 90%}}}", "node.kubelet.eviction.disk"],
  ["node: {sysctls: {vm.swappiness: 10 bananas}}", 'node.sysctls["vm.swappiness"]'],
  ["node: {sysctls: {__proto__: 1}}", "node.sysctls.__proto__"],
  ["logs: {maxSize: 1Mi}", "logs.maxSize"],
  ["logs: {upload: 'https://ann:secret@logs.example.net'}", "logs.upload"],
  ["logs: {upload: 'https://logs.example.net/upload'}", "logs.upload"],
  ["logs: {upload: 'https://logs.example.net:99999'}", "logs.upload"],
  [`access: {ssh: ["${ANN?.slice(0, -4)}"]}`, "access.ssh[0]"],
  [`access: {ssh: ["command=x ${ANN}"]}`, "access.ssh[0]"],
  [`access: {ssh: ["${ANN} ann\\n${BOB}"]}`, "access.ssh[0]"],
  [`access: {ssh: ["${ANN?.replace("ed25519", "rsa")}"]}`, "access.ssh[0]"],
  ["api: {listen: [0.0.0.0]}", "api.listen[0]"],
  ["api: {listen: ['192.0.2.1:7443']}", "api.listen[0]"],
  ["api: {allowFrom: [192.0.2.7/8]}", "api.allowFrom[0]"],
  ["api: {allowFrom: [office]}", "api.allowFrom[0]"],
  ["api: {allowFrom: ['::ffff:192.0.2.7']}", "api.allowFrom[0]"],
  ["logs: {upload: 'https://logs.example.net/upload/.'}", "logs.upload"],
  ["logs: {upload: 'https://logs.example.net:0'}", "logs.upload"],
  ["api: {allowFrom: []}", "api.allowFrom"],
  ["api: {allowFrom: }", "api.allowFrom"],
  ["api: {enabled: false, listen: [192.0.2.1]}", "api.listen"],
])("%s is refused at %s", (blocks, path) => {
  expect(findingsOf(single(blocks))).toMatchObject([{ severity: "error", path }]);
});

test.each([
  ["node", "modules", "nbd"],
  ["access", "ssh", ANN],
  ["api", "listen", "192.0.2.1"],
  ["api", "allowFrom", "192.0.2.1"],
])("%s.%s is limited to 256 entries", (block, field, entry) => {
  const findings = findingsOf(single(`${block}: {${field}: [${`${entry},`.repeat(257)}]}`));
  expect(findings).toMatchObject([{ path: `${block}.${field}`, message: "expected at most 256 entries, got 257" }]);
});

test("reports a private SSH key as compromised without printing it", () => {
  const findings = findingsOf(single('access: {ssh: ["-----BEGIN OPENSSH PRIVATE KEY-----\\nb3BlbnNz"]}'));
  expect(findings).toMatchObject([{ code: "compromised" }]);
  expect(JSON.stringify(findings)).not.toContain("b3BlbnNz");
});

test.each([
  ["role: single\nnode: {modules: [br-netfilter]}", "no-effect"],
  ["role: controller\nnode: {kubelet: {maxPods: 50}}", "no-effect"],
  [
    single(
      "node: {kubelet: {maxPods: 50}}\nk0s: {patch: {spec: {workerProfiles: [{name: default, values: {maxPods: 9}}]}}}",
    ),
    "overruled",
  ],
])("%j causes a %s warning", (text, code) => {
  expect(findingsOf(text)).toMatchObject([{ severity: "warning", code }]);
});

test.each([
  ["kernelArgs: [intel_iommu=on iommu=pt]", "put each argument in an entry of its own"],
  ["modules: [{name: nbd, options: [max_part=8 nbds_max=4]}]", "put each argument in an entry of its own"],
  ["kernelArgs: [-console=ttyS0]", "write only -NAME"],
  ["kernelArgs: [corium.luks-pcr7=acknowledged]", "add --acknowledge-pcr7 to --netboot"],
  ["kernelArgs: [rd.driver.blacklist=nouveau]", "use module_blacklist=NAME"],
  ["modules: [{name: nbd, options: ['']}]", "the value is empty"],
  ["modules: [{name: kvm-intel, options: [kvm_intel.nested=1]}]", "starts with the module's name"],
])("names the cause or the fix for %s", (fields, words) => {
  const findings = findingsOf(single(`node: {${fields}}`));
  expect(findings.map(({ message, hint }) => `${message}: ${hint}`)).toEqual([expect.stringContaining(words)]);
});
