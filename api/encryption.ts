/** The requests and responses that concern an encrypted system (`install.encrypt`). */

/** The encryption of the state and data partitions. A node without it omits this from its status. */
export interface SystemEncryptionStatus {
  /** What unlocked the partitions during this boot: the TPM, or the recovery key at the console or over the network. */
  readonly unlockedBy: "tpm" | "console" | "network";
  /** False if the TPM will not unlock the partitions at the next boot. */
  readonly isBoundToTpm: boolean;
  /**
   * `missing` after a reset. `exposed` once the key has been sent to the locked node over the network, until it is
   * replaced.
   */
  readonly recoveryKey: "present" | "missing" | "exposed";
  /** The SHA-256 of the current recovery key, in hex. It is absent if an older release enrolled the key. */
  readonly recoveryKeyDigest?: string;
  readonly isSecureBoot: boolean;
}

/** The body of `PUT /v1/encryption/recovery-key`. */
export interface SetRecoveryKeyRequest {
  /** The new key, which the client has generated and stored. */
  readonly recoveryKey: string;
  /** The key that is being replaced. It is needed only while the partitions are not bound to the TPM. */
  readonly currentKey?: string;
  /** Lets a live system discard a different key that it already holds for the installation. */
  readonly replaceHeld?: boolean;
}

/** Returns the `If-Match` value that names the recovery key in this status. A live system has no such status. */
export const recoveryKeyEtag = (status: SystemEncryptionStatus | undefined): string =>
  status === undefined || status.recoveryKey === "missing" ? '"missing"' : `"${status.recoveryKeyDigest ?? "unknown"}"`;

export interface SetRecoveryKeyAnswer {
  /** `enrolled` on an encrypted node. `held` on a live system, which keeps the key in memory for the installation. */
  readonly result: "enrolled" | "held";
}

/** The only route of a locked node. */
export const UNLOCK_PATH = "/v1/unlock";

/** The response of a locked node to `GET /v1/unlock`. */
export interface LockedNodeAnswer {
  readonly hostname: string;
  /** Why the TPM did not unlock the partitions. */
  readonly reason: string;
  /** The node's own certificate in PEM, which clients have pinned. */
  readonly nodeCertificate: string;
  /** The signature of that certificate's key over the fingerprint of the locked node's TLS certificate. */
  readonly signature: string;
  /** The recovery key as an age file in base64, if it was encrypted to the document's recipients. */
  readonly encryptedKey?: string;
}

/** The body of `POST /v1/unlock`. */
export interface UnlockSystemRequest {
  readonly recoveryKey: string;
  /** Consents to binding the partitions to the TPM's current measurements. */
  readonly bindToTpm: boolean;
}

export interface UnlockSystemAnswer {
  readonly isBoundToTpm: boolean;
  /** Why binding failed. The partitions are unlocked anyway. */
  readonly problem?: string;
}
