/** Keeps the last kubeconfig that `cluster apply` issued in the store, so that a run elsewhere needs no new admin key. */
import { dirname } from "node:path";
import { withSiteNames } from "../../../k0s/access/render.ts";
import { formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import type { ApplySession } from "../session.ts";
import { findKubeconfigLogin, findValidGrant } from "./credentials.ts";
import type { IssuedKubeconfig, KubeconfigSource } from "./source.ts";

/** A file that has just been written should not stop working a few days later. */
const MIN_REMAINING_MS = 30 * 86_400_000;

const getStoredPath = ({ context, record }: ApplySession): string =>
  `${context.store.dir}/kubeconfigs/${record.localName()}.kubeconfig`;

/** Returns the stored kubeconfig only if it has this cluster's CA, and the cluster lists its grant as valid. */
export async function readStoredKubeconfig(
  session: ApplySession,
  { clusterName, listed, controllers: [controller] }: KubeconfigSource,
): Promise<IssuedKubeconfig | undefined> {
  const { files, clock } = session.context;
  const read = await files.readText(getStoredPath(session));
  if (!read.ok || listed === undefined || controller === undefined) return undefined;
  const { authority, grants } = listed;
  const login = findKubeconfigLogin(read.value, authority, clock.nowMs());
  const grant = findValidGrant(login?.credentials?.identity?.certificate ?? "", grants);
  if (login?.status !== "usable" || grant?.expiresAt === undefined) return undefined;
  if (Date.parse(grant.expiresAt) - clock.nowMs() < MIN_REMAINING_MS) return undefined;
  const { server } = login.route;
  const kubeconfig = withSiteNames(read.value, clusterName);
  return { kubeconfig, server, warnings: [], authority, login, grant, client: controller.client };
}

/** A failure is only a warning, because the operator already has the file. */
export async function storeKubeconfig(session: ApplySession, kubeconfig: string): Promise<void> {
  const { files, io } = session.context;
  const path = getStoredPath(session);
  const created = await files.mkdir(dirname(path), { mode: 0o700 });
  const written = created.ok ? await files.write(path, kubeconfig, { mode: 0o600 }) : created;
  if (!written.ok)
    io.err(
      `cctl: warning: failed to keep the kubeconfig in the store, so a run in another directory issues a new one: ${formatErrorOnOneLine(written.error)}\n`,
    );
}
