/**
 * Encodes revoked kubeconfigs and SSH keys as entries of the list of revoked certificates. Stores, join tokens and
 * backups therefore carry them, also those of older releases. No CA has such an issuer, which is not an RFC 4514 name.
 *
 * The list only grows. An SSH key is readmitted by a further entry that has the serial number of the revocation which
 * it lifts, so neither the order of the entries nor a clock matters.
 */
import type { CertificateId } from "../lib/pki/model.ts";
import { normalizeCertificateSerial } from "../lib/pki/serial.ts";

const PREFIX = "corium:";
const SSH_ISSUER = /^corium:ssh-(revoked|readmitted) (\S+) (.*)$/;

export const isCertificateEntry = ({ issuer }: CertificateId): boolean => !issuer.startsWith(PREFIX);

export const toKubeconfigEntry = (grantId: string): CertificateId => ({
  issuer: `${PREFIX}kubeconfig`,
  serial: normalizeCertificateSerial(grantId) ?? grantId,
});

/** A scope covers the nodes whose own scope starts with it: `/` all nodes, `/shop/` a cluster, `/shop/c1/` one node. */
export const formatSshScope = (...names: readonly string[]): string => ["", ...names, ""].join("/");

export interface SshKeyEntry {
  readonly action: "revoked" | "readmitted";
  readonly fingerprint: string;
  readonly scope: string;
  readonly serial: string;
}

export const toSshKeyEntry = ({ action, fingerprint, scope, serial }: SshKeyEntry): CertificateId => ({
  issuer: `${PREFIX}ssh-${action} ${fingerprint} ${scope}`,
  serial: normalizeCertificateSerial(serial) ?? serial,
});

export const isSshKeyEntry = ({ issuer }: CertificateId): boolean => SSH_ISSUER.test(issuer);

/** Returns the revocations of SSH keys that are in force on the node with this scope. */
export function listSshRevocations(entries: readonly CertificateId[], nodeScope: string): readonly SshKeyEntry[] {
  const covering = entries.flatMap(({ issuer, serial }): SshKeyEntry[] => {
    const [, action, fingerprint = "", scope = ""] = SSH_ISSUER.exec(issuer) ?? [];
    if ((action !== "revoked" && action !== "readmitted") || !nodeScope.startsWith(scope)) return [];
    return [{ action, fingerprint, scope, serial }];
  });
  const lifted = new Set(covering.flatMap(({ action, serial }) => (action === "readmitted" ? serial : [])));
  return covering.filter(({ serial }) => !lifted.has(serial));
}
