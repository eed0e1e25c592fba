/** Gets a revocable kubeconfig from the cluster's controllers. */
import {
  type KubeconfigGrant,
  type KubeconfigGrantsAnswer,
  MAX_KUBECONFIG_LIFETIME_SECONDS,
} from "../../../api/kubeconfigs.ts";
import type { KubeconfigAnswer } from "../../../api/wire.ts";
import { findDocumentHubAddress } from "../../../config/cluster/hub.ts";
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import type { Document } from "../../../config/document.ts";
import { isInAnyRange } from "../../../config/values/ip.ts";
import { getValueAtPath } from "../../../config/path.ts";
import { withSiteNames } from "../../../k0s/access/render.ts";
import { type AppError, appError, fail } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import type { NodeClient } from "../../client/client.ts";
import { buildTunnelKubeconfig } from "../../nodes/tunnel.ts";
import { type KubeconfigLogin, findKubeconfigLogin } from "./credentials.ts";
import { type ClusterPlan, isController } from "../model.ts";
import { type ApplySession, findCurrentClient } from "../session.ts";

interface Controller {
  readonly name: string;
  readonly client: NodeClient;
  /** Replaces the host that the controller names in a kubeconfig. */
  readonly serverHost: string | undefined;
}

export interface KubeconfigSource {
  readonly clusterName: string;
  readonly controllers: readonly Controller[];
  readonly listed: KubeconfigGrantsAnswer;
}

export interface IssuedKubeconfig extends KubeconfigAnswer {
  /** The cluster's CA in base64, as the kubeconfig has it. */
  readonly authority: string;
  readonly login: KubeconfigLogin;
  readonly client: NodeClient;
  readonly grant: KubeconfigGrant;
}

const NO_CONTROLLER = appError("not-in-service", "no controller is in service");

const noKubeconfigFailure = (cause: AppError): Result<never, AppError> =>
  fail(cause.code, "all machines match the file, but no controller returned a working kubeconfig", { cause });

/**
 * Returns the host at which cctl reaches a controller whose Kubernetes address is on another network, often one that only
 * the nodes are attached to. An endpoint takes precedence, and a forwarded port leads only to Corium's API.
 */
export function findManagementHost(
  { node, cluster, k0s }: Document,
  pin: { readonly address: string },
): string | undefined {
  const host = getMachineEndpoint(pin)?.host;
  const isBound = getValueAtPath(k0s.patch, ["spec", "api", "onlyBindToAddress"]) === true;
  if (host === undefined || node.addresses === undefined || cluster.endpoint !== undefined || isBound) return undefined;
  return host === "localhost" || isInAnyRange([...node.addresses, "127.0.0.0/8", "::1"], host) ? undefined : host;
}

export async function findKubeconfigSource(
  session: ApplySession,
  { cluster, machines }: ClusterPlan,
): Promise<Result<KubeconfigSource, AppError>> {
  const controllers = machines.filter(isController).map((one) => ({
    name: one.machine.name,
    client: findCurrentClient(session, one),
    serverHost: cluster.hub
      ? findDocumentHubAddress(one.document)
      : findManagementHost(one.document, findCurrentClient(session, one).pin),
  }));
  const errors: AppError[] = [];
  for (const [index, controller] of controllers.entries()) {
    const listed = await controller.client.get("/v1/kubeconfigs");
    if (listed.ok)
      return ok({ clusterName: cluster.name, controllers: controllers.slice(index), listed: listed.value.json });
    errors.push(listed.error);
  }
  const outage = errors.find((error) => error.code !== "unreachable");
  return noKubeconfigFailure(outage ?? errors.at(-1) ?? NO_CONTROLLER);
}

export async function issueKubeconfig(
  { clock }: CctlContext,
  { clusterName, controllers }: KubeconfigSource,
): Promise<Result<IssuedKubeconfig, AppError>> {
  let cause = NO_CONTROLLER;
  for (const { name, client, serverHost } of controllers) {
    const response = await client.post("/v1/kubeconfigs", {
      role: "admin",
      lifetimeSeconds: MAX_KUBECONFIG_LIFETIME_SECONDS,
    });
    if (!response.ok) {
      cause = response.error;
      continue;
    }
    const json = { ...response.value.json, kubeconfig: withSiteNames(response.value.json.kubeconfig, clusterName) };
    const answer = serverHost === undefined ? json : buildTunnelKubeconfig(json, serverHost);
    const authority = /certificate-authority-data: *([\w+/=]+)/.exec(answer.kubeconfig)?.[1] ?? "";
    const login = findKubeconfigLogin(answer.kubeconfig, authority, clock.nowMs());
    if (login?.status === "usable") return ok({ ...answer, authority, login, client });
    await discardKubeconfig({ ...answer, client });
    cause =
      login === undefined
        ? appError("kubeconfig", `the kubeconfig of ${name} has no credentials`)
        : appError("kubeconfig", `the admin certificate of ${name} has expired`, {
            hint: `check this computer's clock; compare it with the node's: cctl time ${client.name}`,
          });
  }
  return noKubeconfigFailure(cause);
}

/** Revokes a kubeconfig that was not saved. A failure leaves only a grant for which nobody has the key. */
export async function discardKubeconfig({ client, grant }: Pick<IssuedKubeconfig, "client" | "grant">): Promise<void> {
  await client.post("/v1/kubeconfigs/revoke", { ids: [grant.id] });
}
