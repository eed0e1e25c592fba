/**
 * Keeps what cctl has generated for a cluster file, in `clusters/NAME.json` of the store. The nodes are the source of
 * truth: a lost record is rebuilt from them.
 */
import * as z from "zod";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Files } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { CctlStore } from "./store.ts";
import { readUserText } from "./user-text.ts";

/** How an unknown machine came to be trusted: by its console, or by the key of the media that it booted from. */
export type FirstTrust =
  { readonly kind: "console" } | { readonly kind: "iso" } | { readonly kind: "netboot"; readonly mac: string };

export interface MachineRecord {
  /** An IP address without a prefix length. */
  readonly meshAddress?: string;
  readonly meshPublicKey?: string;
  /** Where the machine was last found, without a port. */
  readonly host?: string;
  readonly isDocumentSent?: boolean;
  /** Once this is true, boot media alone cannot put another machine in this one's place. */
  readonly wasInService?: boolean;
  readonly trust?: FirstTrust & { readonly fingerprint: string };
}

/** The machine that was sent the document that creates the cluster. `address` and `mac` are those of the file. */
export interface FoundingMachine {
  readonly name: string;
  readonly fingerprint: string;
  readonly address?: string;
  readonly mac?: string;
}

export interface ClusterRecord {
  /** The founder of the latest plan, which may have been a dry run. */
  readonly founder?: string;
  readonly foundingMachine?: FoundingMachine;
  readonly vrrpPassword?: string;
  readonly machines: Readonly<Record<string, MachineRecord>>;
}

interface StoreContext {
  readonly files: Files;
  readonly store: Pick<CctlStore, "dir">;
}

const optionalText = z.string().optional();
const recordSchema = z.looseObject({
  founder: optionalText,
  foundingMachine: z
    .looseObject({ name: z.string(), fingerprint: z.string(), address: optionalText, mac: optionalText })
    .optional(),
  vrrpPassword: optionalText,
  machines: z.record(
    z.string(),
    z.looseObject({
      meshAddress: optionalText,
      meshPublicKey: optionalText,
      host: optionalText,
      isDocumentSent: z.boolean().optional(),
      wasInService: z.boolean().optional(),
      trust: z
        .union([
          z.object({ fingerprint: z.string(), kind: z.enum(["console", "iso"]) }),
          z.object({ fingerprint: z.string(), kind: z.literal("netboot"), mac: z.string() }),
        ])
        .optional(),
    }),
  ),
});

export const clusterRecordPath = ({ store }: Pick<StoreContext, "store">, clusterName: string): string =>
  `${store.dir}/clusters/${clusterName}.json`;

/** Reads a cluster's record, which is empty if the file or the store does not exist. Unknown fields are kept. */
export async function readClusterRecord(
  context: StoreContext,
  clusterName: string,
): Promise<Result<ClusterRecord, AppError>> {
  if (context.store.dir === "") return ok({ machines: {} });
  const path = clusterRecordPath(context, clusterName);
  const text = await readUserText(context.files, path);
  if (!text.ok) return text.error.code === "ENOENT" ? ok({ machines: {} }) : text;
  const record = recordSchema.safeParse(parseJson(text.value.trim()));
  if (record.success) return ok(record.data as ClusterRecord);
  const field = record.error.issues[0]?.path.join(".") ?? "";
  const reason = field === "" ? "it is not a JSON object" : `${field} is missing or has the wrong type`;
  return fail("store", `${path} is not a valid cluster record: ${reason}`, {
    hint: "repair the file or move it away; `cctl cluster apply` rebuilds it from the nodes",
  });
}

/** Replaces a cluster's record. Build it from the one that was read, so that the fields of a newer cctl survive. */
export async function writeClusterRecord(
  context: StoreContext,
  clusterName: string,
  record: ClusterRecord,
): Promise<Result<void, AppError>> {
  const { files, store } = context;
  if (store.dir === "") return fail("store", "there is no store directory", { hint: "pass --dir, or set CORIUM_DIR" });
  for (const directory of [store.dir, `${store.dir}/clusters`]) {
    const created = await files.mkdir(directory, { mode: 0o700 });
    if (!created.ok) return created;
  }
  return files.write(clusterRecordPath(context, clusterName), `${JSON.stringify(record, undefined, 2)}\n`, {
    mode: 0o600,
  });
}
