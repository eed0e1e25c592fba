/** Stands in for the initramfs, which unpacks the overlay that cctl put on the boot media. */
import type { CctlContext } from "../../cctl/cli/context.ts";
import { plainColorizer } from "../../cctl/output/printable.ts";
import { openCctlStore } from "../../cctl/store/store.ts";
import { openNodeConnection } from "../../lib/client/connection.ts";
import type { Host } from "../../lib/core/ports.ts";
import { realRandom } from "../../lib/host/random.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import type { FakeHost } from "./fake-host.ts";
import { fakeApiServerProbe, noPrograms, offlineHttp } from "./run-cctl.ts";

/** Returns the regular files of a "newc" cpio archive by name. */
export function unpackCpio(archive: Uint8Array): ReadonlyMap<string, string> {
  const bytes = Buffer.from(archive);
  const files = new Map<string, string>();
  const align = (offset: number): number => Math.ceil(offset / 4) * 4;
  for (let at = 0; bytes.toString("latin1", at, at + 6) === "070701";) {
    const header = bytes.toString("latin1", at + 6, at + 110);
    const field = (index: number): number => Number.parseInt(header.slice(index * 8, index * 8 + 8), 16);
    const name = bytes.toString("utf8", at + 110, at + 110 + field(11) - 1);
    const start = align(at + 110 + field(11));
    if ((field(1) & 0o170000) === 0o100000) files.set(name, bytes.toString("utf8", start, start + field(6)));
    at = align(start + field(6));
  }
  return files;
}

export function loadMediaOverlay(machine: FakeHost, overlay: Uint8Array): void {
  const files = unpackCpio(overlay);
  machine.put(nodePaths().mediaClaim, files.get("corium-media/claim.json") ?? "", { mode: 0o600 });
  if (files.has("corium-media/wait-for-document")) machine.put(nodePaths().awaitDocument, "");
}

/** Creates the context of a cctl command that prints nothing, for calling cctl's functions directly. */
export const createQuietCctlContext = (
  { files, large, clock }: Pick<Host, "files" | "large" | "clock">,
  storeDirectory = "/home/ann/.corium",
): CctlContext => ({
  io: {
    out: () => undefined,
    err: () => undefined,
    readStdin: async () => Buffer.from(""),
    env: {},
    isTerminal: false,
    columns: 80,
    signal: new AbortController().signal,
  },
  files,
  largeFiles: large,
  openConnection: openNodeConnection,
  probeApiServer: fakeApiServerProbe,
  http: offlineHttp,
  exec: noPrograms,
  clock,
  random: realRandom,
  store: openCctlStore(files, storeDirectory),
  output: "text",
  hasYesFlag: false,
  paint: plainColorizer,
  notify: () => undefined,
});
