/** Releases and indexes for tests. */
import type { IndexedRelease, ReleaseIndex } from "../../lib/bundle/index-model.ts";
import { realRandom } from "../../lib/host/random.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import type { CertificateAndKey } from "../../lib/pki/model.ts";

export const DAY_MS = 86_400_000;

export const sampleListedRelease = (version: string, more: Partial<IndexedRelease> = {}): IndexedRelease => ({
  version,
  minFrom: "1.0.0",
  architecture: "amd64",
  compatible: "corium-amd64",
  k0sVersion: "v1.36.3+k0s.2",
  renderVersion: 3,
  stateSchema: 5,
  digest: sha256Of(JSON.stringify([version, more])),
  hashOffsetBytes: 4096,
  rootBytes: 8192,
  bootBytes: 4096,
  file: `corium-${version}-amd64.raucb`,
  ...more,
});

/** Creates a release index that is valid for thirty days. */
export const sampleReleaseIndex = (releases: readonly IndexedRelease[], issuedAtMs: number): ReleaseIndex => ({
  format: 1,
  issuedAt: new Date(issuedAtMs).toISOString(),
  expiresAt: new Date(issuedAtMs + 30 * DAY_MS).toISOString(),
  releases,
});

export const createReleaseSigningKey = (): Promise<CertificateAndKey> =>
  createOperatorCa({ commonName: "releases", nowMs: Date.now(), random: realRandom });
