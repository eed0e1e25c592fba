/** Starts the API of a locked node from the unlock record in the state volume's header. */
import type { LockedNodeAnswer } from "../../../api/encryption.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { LOCKED_REASON_PATH } from "../../../lib/core/paths.ts";
import type { Host } from "../../../lib/core/ports.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { parseOperatorCa } from "../../../lib/pki/authority.ts";
import { readSystemVolumeHeader } from "../../../luks/system/header.ts";
import { readTrimmedFile, tryReadBootFacts } from "../../node/machine.ts";
import { type ApiListener, listenOnTls } from "../listener.ts";
import type { ServeOptions } from "../serve-options.ts";
import { createLockedApi } from "./app.ts";
import { createLockedNodeAuthenticator } from "./authenticate.ts";

/** Returns undefined if the node can be unlocked only at its console. */
export async function startLockedApi(
  host: Host,
  { paths, port, address }: Pick<ServeOptions, "paths" | "port" | "address">,
  emit: (text: string) => void,
): Promise<Result<ApiListener | undefined, AppError>> {
  const devices = (await tryReadBootFacts(host, paths))?.encryption?.devices;
  if (devices === undefined) return fail("not-encrypted", `${paths.bootFacts} lists no encrypted partitions`);
  const header = await readSystemVolumeHeader(host, devices.state);
  if (!header.ok) return header;
  const { unlockRecord, recoveryKey } = header.value;
  if (unlockRecord?.api === undefined) return ok(undefined);
  const { operatorCA, certificate, privateKey, nodeCertificate, signature } = unlockRecord.api;
  const authority = parseOperatorCa(operatorCA);
  if (!authority.ok) return authority;
  const description: LockedNodeAnswer = {
    hostname: unlockRecord.hostname,
    reason: (await readTrimmedFile(host, LOCKED_REASON_PATH)) ?? "the TPM did not unlock the partitions",
    nodeCertificate,
    signature,
    ...(recoveryKey?.encryptedKey !== undefined && { encryptedKey: recoveryKey.encryptedKey }),
  };
  try {
    const listener = await listenOnTls({
      port,
      ...(address !== undefined && { address }),
      certificate,
      privateKey,
      authenticate: createLockedNodeAuthenticator(authority.value),
      handle: createLockedApi({ host, devices, description, emit }).fetch,
    });
    return ok(listener);
  } catch (thrown) {
    const code = thrown instanceof Error && "code" in thrown ? String(thrown.code) : String(thrown);
    return fail("listen", `failed to listen on port ${port} (${code})`);
  }
}
