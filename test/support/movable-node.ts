/** A node in service whose address a test changes through the apply service. */
import { expect } from "bun:test";
import { resumeConfirmationWaits } from "../../apply/operation.ts";
import type { ApplyOutcome } from "../../apply/service/model.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import { confirmOrCancelApply } from "../../apply/waiting.ts";
import { createApplyTestNode } from "./apply-test-node.ts";
import { fakeK0s } from "./fake-k0s.ts";
import { linksYamlForAddress, prepareAddressChange, NEW_NODE_ADDRESS, OLD_NODE_ADDRESS } from "./moving-node.ts";

/** Creates a node that can be moved. Pass null as `address` if k0s chose the address itself. */
export function createMovableNode(
  head: string,
  links = linksYamlForAddress(OLD_NODE_ADDRESS),
  address: string | null = OLD_NODE_ADDRESS,
) {
  const textWith = (fields: string): string =>
    `${head}\n${head.includes("node:") ? "" : "node: {name: n1}\n"}${fields}\n`;
  const k0s = fakeK0s({ slowness: 0 });
  const service = createApplyTestNode(textWith(links), k0s);
  const { fake } = service;
  const moving = prepareAddressChange(fake, k0s, service.state(), address ?? undefined);
  fake.put("/proc/meminfo", "MemTotal: 4000000 kB\n");
  fake.put("/proc/stat", "cpu0 1\n");
  const holdFor = () => new Promise<void>(() => undefined);
  let dependencies = { ...service.dependencies, holdFor };
  const request = {
    requester: { kind: "local" },
    acknowledgesPatch: false,
    isDryRun: false,
    confirmWithinMs: 60_000,
  } as const;
  const move = (next = linksYamlForAddress(NEW_NODE_ADDRESS), more: object = {}) =>
    handleApplyRequest(dependencies, { ...request, text: textWith(next), mode: { kind: "move" }, ...more });
  const tell = (outcome: ApplyOutcome, word: "confirm" | "take-back" = "confirm") => {
    expect(outcome).toMatchObject({ answer: { status: "awaiting-confirmation" } });
    const id = outcome.kind === "answer" ? (outcome.answer.operation ?? "") : "";
    return confirmOrCancelApply(dependencies, id, { word, decidedBy: { connection: 2, isFromNewCa: false } });
  };
  const restartDaemon = () => resumeConfirmationWaits((dependencies = { ...service.reopen(), holdFor }));
  const etc = () => fake.paths("/etc").map((path) => [path, fake.text(path)] as const);
  const naming = (wanted: string) =>
    etc().flatMap(([path, text]) => (text?.includes(wanted) ? path.split("/").slice(-1) : []));
  const recorded = () => service.state().baseline.get()?.addresses;
  return Object.assign(moving, { k0s, fake, service, move, tell, restartDaemon, etc, naming, recorded });
}

export const errorOf = (outcome: ApplyOutcome): string =>
  outcome.kind === "refused" ? JSON.stringify(outcome.body) : "";
