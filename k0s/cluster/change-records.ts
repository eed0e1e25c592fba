/** Stores the record of each application's changes in a ConfigMap, so that every controller and operator finds it. */
import { getValueAtPath } from "../../config/path.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { runKubectl } from "../volumes/persistent-volumes.ts";
import { listAllPages } from "../workload/snapshot.ts";

export const CHANGE_RECORD_PREFIX = "corium-changes-";
const [NAMESPACE, LABEL] = ["kube-system", "app.kubernetes.io/name"];
const LABEL_VALUE = "corium-changes";

export interface StoredChangeRecord {
  readonly name: string;
  /** Not validated, because anybody with access to kube-system can edit it. */
  readonly changes: unknown;
}

function toRecord(item: unknown): StoredChangeRecord {
  const [name, changes] = ["application", "changes"].map((key) => String(getValueAtPath(item, ["data", key])));
  return { name: name ?? "", changes: parseJson(changes ?? "") };
}

export const listChangeRecords = (host: Host): Promise<Result<readonly StoredChangeRecord[], AppError>> =>
  listAllPages(host, `/api/v1/namespaces/${NAMESPACE}/configmaps`, toRecord, {
    labelSelector: `${LABEL}=${LABEL_VALUE}`,
  });

export async function writeChangeRecord(
  host: Pick<Host, "exec">,
  { name, changes }: StoredChangeRecord,
): Promise<Result<void, AppError>> {
  const metadata = { name: `${CHANGE_RECORD_PREFIX}${name}`, namespace: NAMESPACE, labels: { [LABEL]: LABEL_VALUE } };
  const data = { application: name, changes: JSON.stringify(changes) };
  const object = JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata, data });
  const applied = await runKubectl(host, ["apply", "--server-side", "--force-conflicts", "-f", "-"], object);
  return applied.ok
    ? ok(undefined)
    : fail("kubernetes", `failed to write the ConfigMap ${metadata.name}`, { cause: applied.error });
}
