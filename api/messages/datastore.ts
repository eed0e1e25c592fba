/** Describes the datastore's size and alarms, and decides when etcd may be defragmented. */
import type { HealthProblem } from "../checks/model.ts";
import { CHECK_KINDS } from "../checks/table.ts";
import { type AppError, appError } from "../../lib/core/app-error.ts";
import { formatSize } from "../../lib/core/size.ts";
import type { DatastoreAnswer, EtcdMemberAnswer } from "../datastore.ts";

const WARNING_RATIO = 0.8;
const CORRUPT_MESSAGE = "etcd refuses all requests because the data of its members differs (alarm CORRUPT)";
const CORRUPT_HINT = CHECK_KINDS["datastore-corrupt"].fix;

type Size = Pick<DatastoreAnswer, "sizeBytes" | "inUseBytes" | "quotaBytes">;

export const isNearQuota = ({ sizeBytes, quotaBytes = Infinity }: Size): boolean =>
  sizeBytes >= quotaBytes * WARNING_RATIO;

export function describeDatastoreSize({ sizeBytes, inUseBytes, quotaBytes }: Size): string {
  const quota =
    quotaBytes === undefined ? "" : ` of ${formatSize(quotaBytes)} (${Math.floor((100 * sizeBytes) / quotaBytes)}%)`;
  return `${formatSize(sizeBytes)}${quota}${inUseBytes === undefined ? "" : `, ${formatSize(inUseBytes)} in use`}`;
}

export const describeDatastore = (datastore: DatastoreAnswer): string =>
  [datastore.type, describeDatastoreSize(datastore), ...datastore.alarms.map((name) => `alarm ${name}`)].join(", ");

/** cctl replaces NODE with the name under which the operator knows a lone controller. */
export const formatDefragCommand = (controllers: readonly string[]): string =>
  `cctl cluster defrag ${controllers.length > 1 ? controllers.join(" ") : "NODE"}`;

/** Returns the two ways on when defragmenting does not free enough space. */
export function formatLiveDataHint({ sizeBytes, quotaBytes = 0 }: Size, command: string): string {
  const suggestedBytes = 2 ** Math.ceil(Math.log2(1.5 * Math.max(sizeBytes, quotaBytes)));
  return `delete objects with \`kubectl delete\` and run \`${command}\` again; or raise the quota: in k0s.patch, set spec.storage.etcd.extraArgs.quota-backend-bytes to "${suggestedBytes}" for all controllers, and run \`cctl cluster apply -f FILE --own-patch\` (without a cluster file, \`cctl apply --own-patch\`)`;
}

export function findDatastoreProblem(
  datastore: DatastoreAnswer,
  controllers: readonly string[],
): HealthProblem | undefined {
  if (datastore.alarms.includes("CORRUPT")) return { code: "datastore-corrupt", cause: CORRUPT_MESSAGE };
  const size = `this member has ${describeDatastoreSize(datastore)}`;
  const fix = `run \`${formatDefragCommand(controllers)}\``;
  if (datastore.alarms.includes("NOSPACE")) {
    const cause = `etcd has reached its quota and refuses all writes (alarm NOSPACE); ${size}`;
    return { code: "datastore-full", cause, fix };
  }
  if (!isNearQuota(datastore)) return undefined;
  const cause = `etcd is close to its quota, at which it refuses all writes; ${size}`;
  return { code: "datastore-nearly-full", cause, fix };
}

/**
 * A member pauses while it is defragmented, so all others must be up. Under the NOSPACE alarm a quorum is enough: writes
 * fail anyway, and a lost controller cannot be replaced until they work again.
 */
export function findDefragRefusal({ members, datastore: { alarms } }: EtcdMemberAnswer): AppError | undefined {
  if (alarms.includes("CORRUPT")) return appError("damaged", CORRUPT_MESSAGE, { hint: CORRUPT_HINT });
  const down = members.filter(({ up }) => !up).map(({ name }) => name);
  const hasQuorum = 2 * down.length < members.length;
  if (down.length === 0 || (hasQuorum && alarms.includes("NOSPACE"))) return undefined;
  return appError("members-silent", `cannot safely defragment etcd now: no response from ${down.join(", ")}`, {
    hint: "start the controllers that are down; `cctl status` says what to do if one is permanently lost",
  });
}
