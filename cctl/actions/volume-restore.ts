/** Decrypts the passwords of volume repositories for a node. The backup key never leaves this machine. */
import { type RestorePreferences, toPreferField, withShownChoices } from "../../api/restore-conflict.ts";
import type {
  LockedRepository,
  RepositoryPasswords,
  VolumeDataMode,
  VolumeKeysBody,
  VolumeRestorePlan,
} from "../../api/volume-restore.ts";
import { decryptAgeStream } from "../../lib/archive/age.ts";
import { collectStream, streamFromChunks } from "../../lib/archive/stream.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import type { FlagSpec, ParsedArguments } from "../../lib/core/arguments.ts";
import { streamErrorToResult } from "../../lib/core/byte-stream.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { BACKUP_KEY_FLAG, readBackupKey } from "../cli/backup-key.ts";
import type { CctlContext } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import type { ApiResponse, NodeClient } from "../client/client.ts";
import { confirmPlan } from "../shell/change.ts";

export const VOLUME_DATA_FLAG: FlagSpec = {
  name: "volume-data",
  value: "WHICH",
  help: "Restore all volume data (default), what is readable, or none",
};

export interface VolumeDataOptions {
  readonly mode: VolumeDataMode;
  /** The operator's choices for one machine. */
  readonly prefer?: RestorePreferences;
  /** Reads the key on first use, and only once, because it may come from a pipe. */
  readonly readKey: (context: CctlContext) => Promise<Result<Secret, AppError>>;
}

const UNLOCK_POLL_MS = 2_000;
const MAX_UNLOCK_ROUNDS = 4;
/** Nothing else is sent back, so that a node cannot have cctl decrypt a backup of the cluster for it. */
const PASSWORD = /^[\w+/=-]{16,128}$/;

export function readVolumeDataFlags(flags: ParsedArguments["flags"]): Result<VolumeDataOptions, AppError> {
  const mode = flags.get(VOLUME_DATA_FLAG.name) ?? "all";
  if (mode !== "all" && mode !== "readable" && mode !== "none")
    return fail("usage", `--volume-data expects all, readable or none, got ${JSON.stringify(mode)}`);
  let key: ReturnType<typeof readBackupKey> | undefined;
  return ok({ mode, readKey: (context) => (key ??= readBackupKey(context, flags.get(BACKUP_KEY_FLAG.name))) });
}

export async function decryptPasswords(
  locked: readonly LockedRepository[],
  key: Secret | undefined,
): Promise<RepositoryPasswords> {
  const decrypt = async ({ id, encryptedPassword }: LockedRepository): Promise<readonly [string, string]> => {
    const file = streamFromChunks(Buffer.from(encryptedPassword, "base64"));
    const plain = key && (await collectStream(decryptAgeStream(file, key)).then(ok, streamErrorToResult));
    const text = plain?.ok === true ? plain.value.toString() : "";
    return [id, PASSWORD.test(text) ? text : ""];
  };
  return Object.fromEntries(await Promise.all(locked.map(decrypt)));
}

async function confirmOtherClusters(
  context: CctlContext,
  locked: readonly LockedRepository[],
): Promise<Result<void, AppError>> {
  const names = locked.flatMap(({ id, otherCluster }) => (otherCluster ? `${id} of cluster ${otherCluster}` : []));
  if (names.length === 0) return ok(undefined);
  const warning = `this cluster has no such snapshot; it may be in ${escapeControlChars(names.join(", "))}\n`;
  const question = "Give this node the passwords of those other clusters' repositories";
  return confirmPlan(context, { text: "", warning, question });
}

/** Repeats a request until the node has all the passwords that it asks for, and returns those with the response. */
export async function sendWithPasswords<Json extends Pick<VolumeRestorePlan, "locked">>(
  context: CctlContext,
  { readKey }: VolumeDataOptions,
  send: (passwords: RepositoryPasswords) => Promise<Result<ApiResponse<Json>, AppError>>,
  known: RepositoryPasswords = {},
): Promise<Result<ApiResponse<Json> & { readonly passwords: RepositoryPasswords }, AppError>> {
  let passwords = known;
  for (let round = 0; round < MAX_UNLOCK_ROUNDS; round += 1) {
    const response = await send(passwords);
    if (!response.ok) return response;
    const { locked } = response.value.json;
    if (locked.length === 0) return ok({ ...response.value, passwords });
    const agreed = await confirmOtherClusters(context, locked);
    const key = agreed.ok ? await readKey(context) : agreed;
    if (!key.ok) return key;
    passwords = { ...passwords, ...(await decryptPasswords(locked, key.value)) };
  }
  return fail("protocol", "the node keeps asking for more repository passwords");
}

/** Returns the fields that hold a first boot to its plan. */
export const toConfirmedFields = (
  { conflicts = [], promises }: VolumeRestorePlan,
  prefer: RestorePreferences = {},
): Pick<VolumeKeysBody, "prefer" | "promises"> => ({
  ...toPreferField(withShownChoices(prefer, conflicts)),
  ...(promises && { promises }),
});

/** Runs `follow`, and meanwhile sends a first boot the passwords that it waits for, also after a reboot. */
export async function unlockVolumesDuring<T>(
  context: CctlContext,
  { mode, prefer, readKey }: VolumeDataOptions,
  findClient: () => NodeClient,
  follow: () => Promise<T>,
): Promise<T> {
  const stop = new AbortController();
  const unlock = async (): Promise<void> => {
    while (!stop.signal.aborted) {
      // `follow` reports a node that does not respond.
      const status = await findClient().get("/v1/volume-restore");
      if (status.ok && status.value.json.state !== "pending") return;
      if (status.ok && status.value.json.locked.length > 0) {
        const key = mode === "none" ? ok(undefined) : await readKey(context);
        if (!key.ok) context.io.err(`cctl: ${formatError(key.error)}\n`);
        const passwords = await decryptPasswords(status.value.json.locked, key.ok ? key.value : undefined);
        // Without any key, the first boot must fail instead of finding nothing readable.
        await findClient().post("/v1/volume-restore/unlock", {
          mode: key.ok ? mode : "all",
          passwords,
          ...toPreferField(prefer),
        });
      }
      await context.clock.sleep(UNLOCK_POLL_MS, stop.signal);
    }
  };
  const [result] = await Promise.all([follow().finally(() => stop.abort()), unlock()]);
  return result;
}
