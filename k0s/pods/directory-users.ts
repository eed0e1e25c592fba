/**
 * Finds the containers that mount a directory. It reads containerd's OCI bundles and the mount table, so it also works
 * while k0s is stopped, which leaves the containers running.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import { isAtOrBelow } from "../../lib/core/paths.ts";
import type { Files, Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { K0S_RUN_DIRECTORY } from "../paths.ts";
import { isHelperOfOtherVolume } from "../volumes/model.ts";
import { type MountTableEntry, containsLocation, locatePath, readMountTable } from "./mounts.ts";

/** A container has a directory here from just before it starts until just after it exits. */
export const BUNDLES_DIRECTORY = `${K0S_RUN_DIRECTORY}/containerd/io.containerd.runtime.v2.task/k8s.io`;

const MAX_SPEC_BYTES = 16 * 1024 * 1024;

export interface DirectoryUser {
  readonly id: string;
  /** The name for messages: NAMESPACE/POD/CONTAINER. */
  readonly name: string;
  readonly canWrite: boolean;
  /** True if the container mounts only a directory above this one, and so sees it replaced by a rename. */
  readonly mountsOnlyParent: boolean;
}

interface OciSpec {
  readonly mounts?: readonly { readonly source?: string; readonly options?: readonly string[] }[];
  readonly annotations?: Readonly<Record<string, string>>;
}

function describeUser(id: string, spec: OciSpec, table: readonly MountTableEntry[], path: string): DirectoryUser[] {
  const locations = [locatePath(table, path), ...table.filter(({ point }) => isAtOrBelow(point, path))];
  const mounts = (spec.mounts ?? []).flatMap(({ source = "", options = [] }) => {
    // Node agents and storage drivers mount the host's root. Pausing a driver would stall other pods' volumes.
    if (!source.startsWith("/") || source === "/") return [];
    const mounted = locatePath(table, source);
    const isInside = locations.some((location) => containsLocation(location, mounted));
    const isAbove = isAtOrBelow(path, source) || locations.some((location) => containsLocation(mounted, location));
    return isInside || isAbove ? [{ isInside, canWrite: !options.includes("ro") && !options.includes("rro") }] : [];
  });
  if (mounts.length === 0) return [];
  const annotation = (key: string): string => spec.annotations?.[`io.kubernetes.cri.${key}`] ?? "?";
  const [namespace, pod] = [annotation("sandbox-namespace"), annotation("sandbox-name")];
  if (isHelperOfOtherVolume(namespace, pod, path)) return [];
  const name = `${namespace}/${pod}/${annotation("container-name")}`;
  const canWrite = mounts.some((mount) => mount.canWrite);
  return [{ id, name, canWrite, mountsOnlyParent: !mounts.some((mount) => mount.isInside) }];
}

/** Returns undefined while containerd creates or deletes the bundle. The container has no process at those times. */
async function readSpec(files: Files, id: string): Promise<Result<OciSpec | undefined, AppError>> {
  const text = await files.readText(`${BUNDLES_DIRECTORY}/${id}/config.json`, { maxBytes: MAX_SPEC_BYTES });
  if (text.ok ? text.value === "" : text.error.code === "ENOENT") return ok(undefined);
  const message = `failed to read the mounts of container ${id}`;
  if (!text.ok) return fail("containerd", message, { cause: text.error });
  const spec = parseJson(text.value);
  return typeof spec === "object" && spec !== null ? ok(spec) : fail("containerd", `${message}: invalid JSON`);
}

export type DirectoryUserScanner = () => Promise<Result<readonly DirectoryUser[], AppError>>;

/** Returns a function that lists the directory's users. It inspects each container once, so it is cheap to poll. */
export function createDirectoryUserScanner({ files }: Pick<Host, "files">, directory: string): DirectoryUserScanner {
  const inspected = new Map<string, readonly DirectoryUser[]>();
  return async () => {
    const listed = await files.list(BUNDLES_DIRECTORY);
    if (!listed.ok && listed.error.code === "ENOENT") return ok([]);
    if (!listed.ok) return fail("containerd", "failed to list the containers", { cause: listed.error });
    // containerd puts a dot before the name of a bundle that it is deleting.
    const ids = listed.value.filter((id) => !id.startsWith("."));
    const newIds = ids.filter((id) => !inspected.has(id));
    if (newIds.length > 0) {
      // containerd has resolved the symlinks in the sources of mounts.
      const [table, path] = await Promise.all([readMountTable(files), files.realpath(directory)]);
      if (!table.ok) return table;
      if (!path.ok && path.error.code !== "ENOENT") return path;
      for (const id of newIds) {
        const spec = await readSpec(files, id);
        if (!spec.ok) return spec;
        if (spec.value !== undefined)
          inspected.set(id, describeUser(id, spec.value, table.value, path.ok ? path.value : directory));
      }
    }
    return ok(ids.flatMap((id) => inspected.get(id) ?? []));
  };
}

/** Lists the containers that mount the directory, a part of it, or a directory above it other than the host's root. */
export const listDirectoryUsers = (host: Pick<Host, "files">, directory: string): ReturnType<DirectoryUserScanner> =>
  createDirectoryUserScanner(host, directory)();
