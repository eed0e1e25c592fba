import type { RecordedNodeIps } from "../lib/core/addresses.ts";
import { createLastValueCache } from "../lib/core/memoize.ts";
import type { DocumentRow } from "./documents.ts";
import { rowToStoredDocument } from "./documents.ts";
import type { AppliedConfigBaseline, RenderedFileDigests } from "./model.ts";
import { createKeyValueRepository } from "./meta.ts";
import { createDbRevisionReader, type Database } from "./sqlite.ts";
import type { InheritedSettings } from "../config/inherited.ts";
import { readInheritedSettings, writeInheritedSettings } from "./inherited.ts";

/**
 * Stores the baseline, the configuration that the node currently runs. It is a single row that is replaced as a whole.
 */
export interface ConfigBaselineRepository {
  get(): AppliedConfigBaseline | undefined;
  /** Replaces the baseline. Its document must already be stored in `documents`. */
  set(baseline: AppliedConfigBaseline): void;
  /** Returns the values that complete this node's documents. Every parse of one needs them. */
  inherited(): InheritedSettings;
  /** Takes over the values of the cluster that the node joins or restores. */
  inherit(settings: InheritedSettings): void;
}

interface Row extends Omit<DocumentRow, "at_ms"> {
  readonly document_id: number;
  readonly document_at_ms: number;
  readonly hostname: string;
  readonly machine_id: string;
  readonly addresses: string;
  readonly k0s_version: string;
  readonly input_hash: string;
  readonly render_version: number;
  readonly rendered: string;
  readonly secret_fingerprints: string;
  readonly at_ms: number;
}

export function createConfigBaselineRepository(database: Database): ConfigBaselineRepository {
  // Newer fields are not in the row, because an earlier release must be able to open the database after a rollback.
  const meta = createKeyValueRepository(database);
  const select = database.prepare<[], Row>(
    `SELECT b.*, d.at_ms AS document_at_ms, d.requester, d.origin, d.sha256, d.text
     FROM baseline b JOIN documents d ON d.id = b.document_id`,
  );
  const replace = database.prepare(
    `INSERT OR REPLACE INTO baseline
       (id, document_id, hostname, machine_id, addresses, k0s_version, input_hash, render_version, rendered,
        secret_fingerprints, at_ms)
     VALUES (1, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
  );
  const revision = createDbRevisionReader(database);
  const cached = createLastValueCache<AppliedConfigBaseline | undefined>();
  function read(): AppliedConfigBaseline | undefined {
    const row = select.get();
    if (row === undefined) return undefined;
    const vrrpInterface = meta.get("vrrp-interface");
    return {
      ...toBaseline(row),
      ...(vrrpInterface !== undefined && { vrrpInterface }),
      ...(meta.get("autopilot-off") !== undefined && { isAutopilotOff: true }),
    };
  }
  // Nearly every poll of every watch needs the baseline, which includes the whole document.
  const get = () => cached(revision(), read);
  const cachedInherited = createLastValueCache<InheritedSettings>();
  const inherited = () => cachedInherited(revision(), () => readInheritedSettings(meta, get()?.document));
  return {
    get,
    inherited,
    inherit: (settings) => writeInheritedSettings(meta, settings, get()?.document),
    set: database.transaction((baseline: AppliedConfigBaseline) => {
      writeInheritedSettings(meta, inherited(), baseline.document);
      if (baseline.vrrpInterface === undefined) meta.remove("vrrp-interface");
      else meta.set("vrrp-interface", baseline.vrrpInterface);
      if (baseline.isAutopilotOff === true) meta.set("autopilot-off", "yes");
      else meta.remove("autopilot-off");
      replace.run(
        baseline.document.id,
        baseline.hostname,
        baseline.machineId,
        JSON.stringify(baseline.addresses),
        baseline.k0sVersion,
        baseline.inputHash,
        baseline.renderVersion,
        JSON.stringify(baseline.rendered),
        JSON.stringify(baseline.secretFingerprints),
        baseline.atMs,
      );
    }),
  };
}

function toBaseline(row: Row): AppliedConfigBaseline {
  return {
    document: rowToStoredDocument({ ...row, id: row.document_id, at_ms: row.document_at_ms }),
    hostname: row.hostname,
    machineId: row.machine_id,
    addresses: JSON.parse(row.addresses) as RecordedNodeIps,
    k0sVersion: row.k0s_version,
    inputHash: row.input_hash,
    renderVersion: row.render_version,
    rendered: JSON.parse(row.rendered) as RenderedFileDigests,
    secretFingerprints: JSON.parse(row.secret_fingerprints) as AppliedConfigBaseline["secretFingerprints"],
    atMs: row.at_ms,
  };
}
