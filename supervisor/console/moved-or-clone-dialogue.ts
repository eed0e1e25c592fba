/** The dialogue for `b`. It asks whether a disk that last ran in another machine was moved or cloned. */
import { type Dialogue, confirm, describeFailedChange, promptForKey, send } from "./dialogue.ts";

export type MovedOrCloneDecision =
  { readonly is: "moved" } | { readonly is: "clone"; readonly name: string; readonly isWipingDisks: boolean };

const HOW_TO_CHECK = "wait a minute; if the machine does not reboot, check the status screen";

const SUCCESS_MESSAGES = {
  moved: "the move is recorded; the node reboots and starts k0s and the overlay",
  clone: "the clone is being reset; it reboots unclaimed and shows a new claim code",
} as const;

export function* startMovedOrCloneDialogue(name: string): Dialogue<MovedOrCloneDecision> {
  const key = yield* promptForKey(
    ["m", "c", "w"],
    [
      `the disk of ${name} last ran in a different machine; was it moved or cloned?`,
      "  m  moved: this is the original node, and it runs nowhere else",
      "  c  clone: reset it to a new machine, and keep its data disks",
      "  w  clone: reset it to a new machine, and wipe its data disks",
      "m, c, w, or q to go back:",
    ],
  );
  const isWipingDisks = key === "w";
  if (key === "m")
    yield* confirm(
      `moved ${name}`,
      `this will reboot the machine as ${name}; no other machine may ever run a copy of its disk`,
    );
  else
    yield* confirm(
      `${isWipingDisks ? "wipe" : "erase"} clone ${name}`,
      "this will erase the k0s data, document, claim, keys and machine ID on this machine; the cluster is not notified",
      isWipingDisks
        ? "the data disks are wiped, including any shared with the original node"
        : "the data disks are kept; a disk that was mounted at /var/lib/k0s still holds the original node's keys and must be wiped",
    );
  const decision: MovedOrCloneDecision = key === "m" ? { is: "moved" } : { is: "clone", name, isWipingDisks };
  const response = yield* send(decision, "sending the request");
  // A failure without the API may leave the decision recorded, so this dialogue never claims that nothing changed.
  return response.ok ? [SUCCESS_MESSAGES[decision.is]] : describeFailedChange(response, HOW_TO_CHECK, []);
}
