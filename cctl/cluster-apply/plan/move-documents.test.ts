import { expect, test } from "bun:test";
import { parse } from "yaml";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../../config/load.ts";
import type { ClusterSnapshot, PlannedMachine } from "../model.ts";
import { admitNewAddresses, needsSecondAddress, renderSecondAddress } from "./move-documents.ts";

const OLD = "links: [{match: eno1, addresses: [10.0.0.5/24], gateway: 10.0.0.1}]";
const NEW = "links: [{match: eno1, addresses: [10.0.1.5/24], gateway: 10.0.1.1}]";
const KEPT = { address: "10.0.0.5", prefix: 24 };
const SNAPSHOT = { machines: [], request: { movesAll: true } } as unknown as ClusterSnapshot;

function load(fields: string) {
  const text = `role: single\ndns: {servers: [9.9.9.9]}\n${fields}\n`;
  const { document, findings } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return { text, document };
}

const createMachine = (running: string, wanted: string, keptAddress?: object) =>
  ({ current: load(running), ...load(wanted), status: { keptAddress }, move: {} }) as PlannedMachine;

const both = { match: "eno1", addresses: ["10.0.1.5/24", "10.0.0.5/24"], gateway: "10.0.1.1" };

test.each([
  ["static addresses", OLD, NEW, undefined, both],
  ["a kept lease and a static address", "", NEW, KEPT, both],
  ["a lease and a static address", "", NEW, undefined, { ...both, addresses: ["10.0.1.5/24"], dhcp4: true }],
  ["a static address and a lease", OLD, "", undefined, { match: "eno1", addresses: ["10.0.0.5/24"], dhcp4: true }],
])("a machine has both of its addresses during the move: %s", (_, running, wanted, kept, link) => {
  const one = createMachine(running, wanted, kept);
  expect(needsSecondAddress(one)).toBe(true);
  const text = renderSecondAddress(SNAPSHOT, one);
  expect(parse(text).links).toEqual([link]);
  const { document } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  expect(document && needsSecondAddress({ ...one, current: { document } } as PlannedMachine)).toBe(false);
});

test("a machine that stays with DHCP needs no second address", () => {
  expect(needsSecondAddress(createMachine("", "", KEPT))).toBe(false);
});

test.each([
  [
    "firewall: {operators: [10.0.0.0/24]}",
    "firewall: {operators: [10.0.1.0/24]}",
    { firewall: { operators: ["10.0.0.0/24", "10.0.1.0/24"] } },
  ],
  [
    "api: {allowFrom: [10.0.0.0/24]}",
    "api: {allowFrom: [10.0.1.0/24]}",
    { api: { allowFrom: ["10.0.0.0/24", "10.0.1.0/24"] } },
  ],
  ["firewall: {operators: [10.0.0.0/24]}", "", { firewall: {} }],
  ["firewall: {operators: [10.0.0.0/24]}", "firewall: {enabled: false}", { firewall: { enabled: false } }],
])("a machine admits the operator from the new subnet during the move: %s, then %s", (running, wanted, fields) => {
  const one = createMachine(running, wanted);
  const text = admitNewAddresses(SNAPSHOT, one);
  expect(parse(text)).toEqual({ ...parse(load("").text), ...fields });
  expect(admitNewAddresses(SNAPSHOT, { ...one, current: { ...load(wanted), text } } as PlannedMachine)).toBe(text);
});
