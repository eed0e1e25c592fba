/** Checks the file's `backup.recipients`, and supplies the operator's key where neither the file nor a node has a list. */
import { readWrittenRecipients } from "../../../config/edit/with-recipients.ts";
import { usableAgeRecipients } from "../../../config/values/age-key.ts";
import { collectResults, ok } from "../../../lib/core/result.ts";
import { checkNewRecipients, isSameRecipientList, supplyOwnRecipients } from "../../actions/recipients.ts";
import {
  keepClusterRecipients,
  needsRecipients,
  readCurrentRecipients,
  withMachineRecipients,
} from "../../documents/recipients.ts";
import type { Known } from "../../engine/model.ts";
import { type RenderedMachine, isNamedIn } from "../model.ts";
import { isBeingSetUp } from "../plan/select.ts";
import type { ApplySession } from "../session.ts";

/** `backedUp` is the document in the backup that the run restores. */
export async function completeClusterRecipients(
  session: ApplySession,
  rendered: readonly RenderedMachine[],
  backedUp?: string,
): Promise<Known<readonly RenderedMachine[]>> {
  const checked = await checkNewLists(session, rendered);
  const kept = checked.ok ? keepClusterRecipients(rendered) : checked;
  if (!kept.ok) return kept;
  const machines = kept.value;
  if (!machines.some(needsRecipients)) return ok(machines);
  // An interrupted run has already chosen the list.
  const lists = [
    usableAgeRecipients(readWrittenRecipients(backedUp)),
    ...machines.filter(isBeingSetUp).map(readCurrentRecipients),
  ];
  const known = lists.find(({ length }) => length > 0);
  const list = known ? ok(known) : await supplyOwnRecipients(session.context, session.request.recipients ?? {});
  if (list.ok)
    return collectResults(
      machines.map((one) => (needsRecipients(one) ? withMachineRecipients(one, list.value) : ok(one))),
    );
  // Nodes that back up without a key are degraded already, and their other changes need not wait for one.
  const mayWait =
    listRunningBackups(machines).length > 0 || machines.every((one) => !needsRecipients(one) || isSpared(session, one));
  return list.error.code === "no-recipients" && mayWait ? ok(machines) : list;
}

const isSpared = ({ request }: ApplySession, { machine }: RenderedMachine): boolean =>
  request.restore !== undefined || isNamedIn(request.replace, machine);

const listRunningBackups = (machines: readonly RenderedMachine[]) =>
  machines.flatMap((one) => (one.status.bootstrapped || isBeingSetUp(one) ? (one.current?.document.backup ?? []) : []));

/** A list is new if no node backs up to it. */
async function checkNewLists(session: ApplySession, machines: readonly RenderedMachine[]): Promise<Known<void>> {
  const accepted = listRunningBackups(machines).map(({ recipients }) => recipients);
  for (const one of machines) {
    const { recipients = [] } = one.document.backup ?? {};
    const isKnown = recipients.length === 0 || accepted.some((list) => isSameRecipientList(recipients, list));
    if (isKnown || isSpared(session, one)) continue;
    const checked = await checkNewRecipients(session.context, recipients, session.request.recipients ?? {});
    if (!checked.ok) return checked;
    accepted.push(recipients);
  }
  return ok(undefined);
}
