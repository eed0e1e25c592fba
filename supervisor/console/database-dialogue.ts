/** The dialogue for `k`, which replaces a damaged database with its copy. */
import { type Dialogue, NOTHING_CHANGED_MESSAGE, confirm, send } from "./dialogue.ts";

export type DatabaseRequest = "check" | "restore";

export function* startDatabaseRestoreDialogue(name: string): Dialogue<DatabaseRequest> {
  const checked = yield* send("check" as const, "checking the database and its copy");
  if (!checked.ok) return [...checked.lines, NOTHING_CHANGED_MESSAGE];
  yield* confirm(
    name,
    "this will replace the damaged database with its copy, and reboot the machine",
    "the owner, revocations, document, cluster and volumes stay as they are; the events and the audit log start again",
  );
  const restored = yield* send("restore" as const, "restoring the database");
  return restored.ok ? ["the database is restored; the machine is rebooting"] : restored.lines;
}
