/** Keeps the nodes' `backup.recipients` in the documents of a cluster file that names none. */
import type { Document } from "../../config/document.ts";
import { readWrittenRecipients, withRecipientsIfLacking } from "../../config/edit/with-recipients.ts";
import { usableAgeRecipients } from "../../config/values/age-key.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, collectResults, ok } from "../../lib/core/result.ts";
import type { NodeSnapshot } from "../engine/model.ts";

interface MachineDocument extends Pick<NodeSnapshot, "status" | "current"> {
  readonly text: string;
  readonly document: Document;
}

export const needsRecipients = ({ document: { backup } }: MachineDocument): boolean =>
  backup !== undefined && (backup.recipients ?? []).length === 0;

export const readCurrentRecipients = ({ current }: MachineDocument): readonly string[] =>
  usableAgeRecipients(readWrittenRecipients(current?.text));

export function withMachineRecipients<M extends MachineDocument>(
  one: M,
  recipients: readonly string[],
): Result<M, AppError> {
  const text = withRecipientsIfLacking(one.text, recipients);
  if (!text.ok) return text;
  if (text.value === one.text) return ok(one);
  const { backup } = one.document;
  const document = { ...one.document, ...(backup && { backup: { ...backup, recipients } }) };
  return ok({ ...one, text: text.value, document });
}

/** A node in service keeps its own list, also while its backups are paused. Any other machine gets a controller's. */
export function keepClusterRecipients<M extends MachineDocument>(
  machines: readonly M[],
): Result<readonly M[], AppError> {
  if (!machines.some(({ text }) => text.includes("backup"))) return ok(machines);
  const listOf = (one: M): readonly string[] => (one.status.bootstrapped ? readCurrentRecipients(one) : []);
  const isWorker = ({ status }: M): number => Number(status.role === "worker");
  const source = machines.toSorted((a, b) => isWorker(a) - isWorker(b)).find((one) => listOf(one).length > 0);
  if (source === undefined) return ok(machines);
  return collectResults(
    machines.map((one) =>
      withMachineRecipients(one, listOf(listOf(one).length === 0 && needsRecipients(one) ? source : one)),
    ),
  );
}
