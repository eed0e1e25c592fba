/** What a machine that waits for a document gets of a backup, beside the document. Its claim, keys and disks stay its own. */
import type { NodeFile } from "../../lib/archive/model.ts";
import { ANY_TIME, parseDocument } from "../../config/load.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { partOf } from "../../provision/parts/table.ts";
import { givenArchive } from "./datastore/first-boot.ts";
import { inTurn } from "./datastore/in-turn.ts";
import { workFolder } from "./datastore/swap.ts";
import { recordRestored } from "../../state/restored.ts";
import { keyFolder, keyMode, madeMarkPath, owner, privateKeyPath } from "../../wireguard/render.ts";
import type { PlannedRestore, RestorePorts } from "./model.ts";

const PRIVATE = { mode: 0o600 } as const;

/** What the former machine was given. What its document rendered there is for the next one's to render, or not. */
const isGiven = (path: string): boolean => /^\/etc\/corium(?:\/[^./][^/]*)+$/.test(path) && partOf(path) === undefined;

/** Once this has returned no first boot founds a cluster here, whichever document it is given. */
export function stageRestore(ports: RestorePorts, planned: PlannedRestore): Promise<Result<void, AppError>> {
  const { host, paths, state } = ports;
  const { files, k0s } = planned.backup;
  const keyPaths = overlayKeys(planned);
  const keys = files.filter(({ path }) => keyPaths.includes(path));
  const secrets = files.filter(({ path }) => isGiven(path) && path !== paths.config);
  return inTurn([
    () => host.files.mkdir(workFolder(paths), { mode: 0o700 }),
    () => host.files.write(givenArchive(paths), JSON.stringify(k0s), PRIVATE),
    ...secrets.map((file) => () => give(ports, file)),
    ...(keys.length === 0 ? [] : [() => host.files.mkdir(keyFolder.path, keyFolder)]),
    ...keys.map(
      ({ path, content }) =>
        () =>
          host.files.write(path, content, { mode: keyMode, owner }),
    ),
    () => ok(recordRestored(state.meta, planned.restored)),
  ]);
}

/** What the machine was given already is newer than the backup. */
async function give({ host }: RestorePorts, file: NodeFile): Promise<Result<void, AppError>> {
  const there = await host.files.stat(file.path);
  if (!there.ok || there.value !== null) return there.ok ? ok(undefined) : there;
  return host.files.write(file.path, file.content, PRIVATE);
}

/** Peers know the node by a key that it made itself. It goes with the address in the overlay, and to no other. */
function overlayKeys({ backup, document }: PlannedRestore): readonly string[] {
  const before = parseDocument(backup.document, { nowMs: ANY_TIME }).document?.wireguard ?? [];
  return document.wireguard
    .filter(({ name, address }) => before.some((old) => old.name === name && String(old.address) === String(address)))
    .flatMap(({ name }) => [privateKeyPath(name), madeMarkPath(name)]);
}
