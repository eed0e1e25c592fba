/** Refuses settings that leave data less protected than the rest of the document suggests. */
import { findInnermost } from "../../lib/core/paths.ts";
import { hostValidationMessages } from "../messages/host.ts";
import { volumesValidationMessages } from "../messages/volumes.ts";
import { DEFAULT_VOLUMES_PATH } from "../schema/volumes.ts";
import { listDocumentMountPoints } from "../storage/mount-points.ts";
import { isInAnyRange, isLoopback, parseIp } from "../values/ip.ts";
import { type ValidationRuleContext, definedEntriesWithIndex } from "./rule.ts";

/** Somebody who mounts an array or an encrypted volume probably expects the pods' data to be on it. */
export function requireVolumesPathBesideMount(context: ValidationRuleContext): void {
  const { role, volumes, luks = [], raid = [] } = context.draft;
  if (context.isRunning || role === "controller" || volumes === undefined || context.given(["volumes", "path"])) return;
  const [mountPoint] = [...luks, ...raid].flatMap((entry) => entry?.mountPoint ?? []);
  const isOnSystemDisk = findInnermost(DEFAULT_VOLUMES_PATH, listDocumentMountPoints(context.draft)) === undefined;
  if (mountPoint !== undefined && isOnSystemDisk)
    context.report(["volumes", "path"], volumesValidationMessages.pathMissing(mountPoint, DEFAULT_VOLUMES_PATH));
}

/** The journal is uploaded unmasked. A name may resolve to any address, so only an address can be in a tunnel. */
export function requireEncryptedLogUpload(context: ValidationRuleContext): void {
  const url = URL.parse(context.draft.logs?.upload ?? "");
  if (context.isRunning || url?.protocol !== "http:") return;
  const host = url.hostname.replace(/^\[|\]$/g, "");
  const ip = parseIp(host);
  if (ip === undefined ? host === "localhost" : isLoopback(ip) || isInAnyRange(listTunnelRanges(context), host)) return;
  context.report(["logs", "upload"], hostValidationMessages.plainCollector());
}

/** A tunnel's own subnet counts, because a cluster file is validated before the peers of its mesh are known. */
const listTunnelRanges = ({ draft }: ValidationRuleContext): readonly string[] =>
  definedEntriesWithIndex(draft.wireguard)
    .flatMap(([, { address = [], peers = [] }]) => [address, ...peers.map((peer) => peer?.allowedIPs ?? [])].flat())
    .filter((range) => range !== undefined);
