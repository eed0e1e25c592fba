import { describe } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";

describe("the settings of the API server", () => {
  const patch = (api: string): string => `role: single\nk0s: {patch: {spec: {api: ${api}}}}\n`;
  const BOTH = "kubernetes: {audit: true, podSecurity: {level: baseline}}\n";
  testRuleCases([
    ["accepts them beside other arguments", `${patch("{extraArgs: {oidc-client-id: k}}")}${BOTH}`],
    [
      "refuses a size limit for the audit log's pipe",
      `${patch("{extraArgs: {audit-log-maxsize: '100'}}")}${BOTH}`,
      "conflict kubernetes.audit",
    ],
    ["accepts that limit without the audit log", patch("{extraArgs: {audit-log-maxsize: '100'}}")],
    [
      "refuses a patch that disables Pod Security",
      `${patch("{extraArgs: {disable-admission-plugins: 'Priority,PodSecurity'}}")}${BOTH}`,
      "conflict kubernetes.podSecurity",
    ],
    [
      "accepts a patch that disables another plugin",
      `${patch("{extraArgs: {disable-admission-plugins: Priority}}")}${BOTH}`,
    ],
    ["needs no level", "role: single\nkubernetes: {podSecurity: {exemptNamespaces: [a]}}\n"],
    [
      "refuses them on a worker",
      "role: worker\njoin: {tokenFrom: {file: /etc/corium/secrets/t}}\nkubernetes: {audit: true, encryptSecrets: false}\n",
      "role kubernetes.audit",
    ],
    [
      "refuses encryptSecrets beside the patch's own file",
      `${patch("{extraArgs: {encryption-provider-config: /a}}")}kubernetes: {encryptSecrets: true}\n`,
      "conflict kubernetes.encryptSecrets",
    ],
    [
      "refuses audit beside the patch's own file",
      `${patch("{rawArgs: [--audit_policy_file, /a]}")}${BOTH}`,
      "conflict kubernetes.audit",
    ],
    [
      "refuses podSecurity beside the patch's own file",
      `${patch("{rawArgs: [--admission-control-config-file=/a]}")}${BOTH}`,
      "conflict kubernetes.podSecurity",
    ],
    [
      "accepts the patch's own file with the field off",
      `${patch("{extraArgs: {audit-log-path: /a, audit-policy-file: /b}}")}kubernetes: {audit: false}\n`,
    ],
    [
      "warns about an audit log without a policy",
      patch("{extraArgs: {audit-log-path: /a}}"),
      "no-effect k0s.patch.spec.api.extraArgs.audit-log-path",
    ],
  ]);
});

describe("kubernetes.version", () => {
  testRuleCases(
    [
      ["accepts a listed version", "role: single\nkubernetes: {version: v1.36.3+k0s.1}\n"],
      [
        "warns about an unlisted version",
        "role: single\nkubernetes: {version: v1.36.3+k0s.2}\n",
        "unlisted-version kubernetes.version",
      ],
      [
        "does not also report a malformed version as unlisted",
        "role: single\nkubernetes: {version: v1.36}\n",
        "value kubernetes.version",
      ],
    ],
    { k0sVersions: ["v1.36.3+k0s.1"] },
  );
  testRuleCases([
    ["does not warn if the version list is unknown", "role: single\nkubernetes: {version: v1.36.3+k0s.2}\n"],
  ]);
});
