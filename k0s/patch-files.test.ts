import { expect, test } from "bun:test";
import { checkDocumentOffline } from "../offline/check-document.ts";
import { listUnmanagedPatchFiles } from "./patch-files.ts";

test("lists the input files of every program, in extraArgs and rawArgs", () => {
  const spec = {
    api: {
      extraArgs: { "encryption-provider-config": "/var/lib/k0s/pki/keys.yaml", "audit-policy-file": "policy.yaml" },
      rawArgs: ["--tls-sni-cert-key", "/srv/a.crt,/srv/a.key", "--token_auth_file=/etc/corium/secrets/tokens"],
    },
    scheduler: { extraArgs: { config: "/etc/k0s/scheduler.yaml" } },
  };
  expect(listUnmanagedPatchFiles({ spec })).toEqual([
    "/var/lib/k0s/pki/keys.yaml",
    "policy.yaml",
    "/srv/a.crt",
    "/srv/a.key",
    "/etc/corium/secrets/tokens",
    "/etc/k0s/scheduler.yaml",
  ]);
});

test("leaves out outputs, other values, and the files of the image, of k0s and of the document", () => {
  const extraArgs = {
    "audit-log-path": "/var/log/audit.log",
    "log-file": "/var/log/api.log",
    "etcd-prefix": "/registry",
    "runtime-config": "api/all=true",
    "audit-policy-file": "/usr/share/site/policy.yaml",
    "client-ca-file": "/var/lib/k0s/pki/ca.crt",
    "oidc-ca-file": "/etc/k0s/trust/certificates.pem",
  };
  expect(listUnmanagedPatchFiles({ spec: { api: { extraArgs } } })).toEqual([]);
});

test.each([
  ["/var/lib/k0s/encryption.yaml", "error"],
  ["/run/encryption.yaml", "error"],
  ["/var/lib/k0s/pki/encryption.yaml", "warning"],
  ["/etc/encryption.yaml", "warning"],
])("%s gets one %s at the argument", (file, severity) => {
  const text = `role: single\nk0s: { patch: { spec: { api: { extraArgs: { encryption-provider-config: ${file} } } } } }\n`;
  expect(checkDocumentOffline(text, { file: "node.yaml", nowMs: 0 }).findings).toMatchObject([
    {
      severity,
      code: "unmanaged-file",
      path: expect.stringContaining("encryption-provider-config"),
      message: expect.stringContaining(file),
    },
  ]);
});
