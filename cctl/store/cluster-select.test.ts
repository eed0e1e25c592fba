import { expect, test } from "bun:test";
import { findRecordedPin, selectClusterRecord } from "./cluster-select.ts";

const [mac, otherMac] = ["52:54:00:00:00:11", "52:54:00:00:00:12"];
const pin = { address: "192.0.2.11:7443", fingerprint: "old", name: "c1" };
const record = { machines: { c1: { fingerprint: "old", address: "192.0.2.11", mac } } };

test.each([
  ["its fingerprint", { address: "192.0.2.19" }, pin, true],
  ["its address", { address: "192.0.2.11" }, undefined, true],
  ["its MAC address", { mac }, undefined, true],
  ["its address but not its MAC address", { address: "192.0.2.11", mac: otherMac }, undefined, false],
  ["only its name", { address: "192.0.2.19" }, undefined, false],
])("selecting a record for a machine that shares %s", (_, place, found, isSelected) => {
  const selected = selectClusterRecord(
    [{ path: "shop.json", record }],
    [{ machine: { name: "c1", ...place }, pin: found }],
  );
  expect(selected !== undefined).toBe(isSelected);
});

test("inside a record, a MAC address overrides a name", () => {
  expect(findRecordedPin([pin], record, { name: "c1", mac: otherMac })).toBeUndefined();
  expect(findRecordedPin([pin], record, { name: "renamed", mac })).toBe(pin);
});
