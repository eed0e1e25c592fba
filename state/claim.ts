import type { AppError } from "../lib/core/app-error.ts";
import { fail } from "../lib/core/app-error.ts";
import type { Result } from "../lib/core/result.ts";
import { ok } from "../lib/core/result.ts";
import type { NodeClaim } from "./model.ts";
import type { Database } from "./sqlite.ts";

/**
 * Stores the operator CA that owns the node, and revoked certificates. The claim is replaced only when an operator of a
 * new CA is accepted, and removed by re-keying in the rescue menu.
 */
export interface NodeClaimRepository {
  get(): NodeClaim | undefined;
  /** Records the first claim. Fails with `claimed` if one exists, so exactly one of two concurrent claims succeeds. */
  record(claim: NodeClaim): Result<void, AppError>;
  /** Replaces the existing claim when the operator CA is rotated. */
  replace(claim: NodeClaim): void;
  forget(): void;
  /** Revokes a certificate. Returns false if it was already revoked. */
  revoke(issuer: string, serial: string, atMs: number): boolean;
  /** Returns all revocations, oldest first. */
  revoked(): readonly Revocation[];
  isRevoked(issuer: string, serial: string): boolean;
}

interface Revocation {
  readonly issuer: string;
  readonly serial: string;
  readonly atMs: number;
}

interface Row {
  readonly operator_ca: string;
  readonly fingerprint: string;
  readonly at_ms: number;
  readonly claimed_by: NodeClaim["by"];
}

export function createNodeClaimRepository(database: Database): NodeClaimRepository {
  const select = database.prepare<[], Row>("SELECT * FROM claim");
  const insert = database.prepare(
    "INSERT INTO claim (id, operator_ca, fingerprint, at_ms, claimed_by) VALUES (1, ?, ?, ?, ?) ON CONFLICT DO NOTHING",
  );
  const update = database.prepare("UPDATE claim SET operator_ca = ?, fingerprint = ?, at_ms = ?, claimed_by = ?");
  const remove = database.prepare("DELETE FROM claim");
  const revoke = database.prepare(
    "INSERT INTO revoked (issuer, serial, at_ms) VALUES (?, ?, ?) ON CONFLICT DO NOTHING",
  );
  const revoked = database.prepare<[string, string], { 1: number }>(
    "SELECT 1 FROM revoked WHERE issuer = ? AND serial = ?",
  );
  const all = database.prepare<[], Revocation>("SELECT issuer, serial, at_ms AS atMs FROM revoked ORDER BY rowid");
  return {
    get() {
      const row = select.get();
      if (row === undefined) return undefined;
      return { operatorCA: row.operator_ca, fingerprint: row.fingerprint, atMs: row.at_ms, by: row.claimed_by };
    },
    record({ operatorCA, fingerprint, atMs, by }) {
      return insert.run(operatorCA, fingerprint, atMs, by).changes === 1
        ? ok(undefined)
        : fail("claimed", "this node is already claimed");
    },
    replace: ({ operatorCA, fingerprint, atMs, by }) => void update.run(operatorCA, fingerprint, atMs, by),
    forget: () => void remove.run(),
    revoke: (issuer, serial, atMs) => revoke.run(issuer, serial.toLowerCase(), atMs).changes === 1,
    revoked: () => all.all(),
    isRevoked: (issuer, serial) => revoked.get(issuer, serial.toLowerCase()) !== undefined,
  };
}
