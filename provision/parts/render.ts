/** Every file that a node gets from its document: one code path for `corium render`, first boot and each apply. */
import type { Document } from "../../config/document.ts";
import { unitOf } from "../../k0s/argv.ts";
import { shownK0s } from "../../k0s/paths.ts";
import { renderK0s } from "../../k0s/render.ts";
import type { RecordedAddresses } from "../../lib/core/addresses.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { chooseHostname } from "./hostname.ts";
import { isPlaceOf, PARTS } from "./table.ts";
import type { NodeUuids } from "../storage/render.ts";

export interface RenderInput {
  readonly document: Document;
  /** The present one; node.name goes before it, a generic one is replaced. */
  readonly hostname: string;
  readonly machineId: string;
  readonly addresses: RecordedAddresses;
  /** Stack that GitOps owns now: the document may still have it, the node does not. */
  readonly handedOver?: string;
  /** The UUIDs of what this node has made, for rendering what it has; absent: a placeholder `<uuid:NAME>`. */
  readonly uuids?: NodeUuids;
}

export interface RenderedNode {
  readonly hostname: string;
  /** Sorted by path. Secrets stand as `<secret:FIELD>`, UUIDs that are chosen on the node as `<uuid:NAME>`. */
  readonly files: readonly RenderedFile[];
  /** Programs that make the node what the files say, with all arguments. */
  readonly argv: readonly (readonly string[])[];
  /** Units that are enabled. */
  readonly units: readonly string[];
  readonly findings: readonly Finding[];
}

export function renderNode(input: RenderInput): RenderedNode {
  const { document, addresses } = input;
  const hostname = chooseHostname(document, input.hostname, input.machineId);
  const manifests = document.manifests.filter(({ name }) => name !== input.handedOver);
  const k0s = renderK0s({ document: { ...document, manifests }, addresses });
  const files = PARTS.flatMap((part) => {
    const own = part.render({ ...input, hostname, k0s });
    // Such a file would be lost at the next boot, and nobody would be told of its change.
    const stray = own.find(({ path }) => !isPlaceOf(part, path));
    if (stray !== undefined)
      throw new Error(`the part ${part.name} renders ${stray.path}, which is none of its places`);
    return own;
  });
  return {
    hostname,
    files: files.toSorted((a, b) => (a.path < b.path ? -1 : 1)),
    argv: k0s.installArgv === null ? [] : [shownK0s(...k0s.installArgv)],
    units: [
      ...files.flatMap(({ path }) => /^\/etc\/systemd\/system\/([^/]+\.(?:mount|timer))$/.exec(path)?.[1] ?? []),
      ...(k0s.installArgv === null ? [] : [`${unitOf(document)}.service`]),
    ].toSorted(),
    findings: k0s.findings,
  };
}
