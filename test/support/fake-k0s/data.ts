/** The commands that replace or delete the data of the fake k0s. Both refuse while k0s runs. */
import { gunzipSync } from "node:zlib";
import type { FakeHost } from "../fake-host.ts";
import { unpackTar } from "../unpack-tar.ts";
import { k0sError } from "./call.ts";
import type { K0sCommand } from "./model.ts";

export const SQLITE_DATASTORE_PATH = "/var/lib/k0s/db/state.db";

const isActive = (host: FakeHost): boolean => host.unitTable.get("k0scontroller.service")?.activeState === "active";

function unpackGzipped(archive: Uint8Array): ReturnType<typeof unpackTar> {
  try {
    return unpackTar(gunzipSync(archive));
  } catch {
    return undefined;
  }
}

/** Like real k0s, this syncs nothing, and a stale WAL file corrupts the SQLite database. */
export const restore: K0sCommand = ({ host, stdin, env }) => {
  if (isActive(host)) return { exitCode: 1 };
  const members = unpackGzipped(stdin as Uint8Array);
  if (members === undefined) return k0sError("failed to unpack backup archive `-`: unexpected EOF");
  const temporary = `${env?.["TMPDIR"] ?? "/tmp"}/k0s-backup1`;
  for (const { name, content } of members) host.put(`${temporary}/${name}`, content);
  for (const { name, content } of members.slice(0, host.isTearing ? 1 : undefined)) {
    if (name.endsWith(".db"))
      host.put(SQLITE_DATASTORE_PATH, host.node(`${SQLITE_DATASTORE_PATH}-wal`) ? "malformed" : content);
    else if (name !== "k0s.yaml") host.put(`/var/lib/k0s/${name}`, content);
  }
  return "";
};

export const reset: K0sCommand = ({ host }) => {
  if (isActive(host)) return k0sError("another k0s process is still running, please stop k0s before reset");
  for (const path of [...host.paths("/var/lib/k0s/"), ...host.paths("/run/k0s/")]) host.drop(path);
  host.drop("/etc/systemd/system/k0scontroller.service");
  return "";
};
