import { expect, test } from "bun:test";
import { renderInstallMarker, parseInstallMarker } from "./marker.ts";

const id = "0123456789abcdef0123456789abcdef";

test("reads the install marker from a sector and rejects text that only resembles one", () => {
  expect(parseInstallMarker(renderInstallMarker(id) + "\0".repeat(460))).toBe(id);
  // The marker must end before the MBR's partition table.
  expect(renderInstallMarker(id).length).toBeLessThan(440);
  for (const text of [
    "",
    "\0".repeat(512),
    ` ${renderInstallMarker(id)}`,
    renderInstallMarker(id.toUpperCase()),
    renderInstallMarker(""),
  ])
    expect(parseInstallMarker(text)).toBeUndefined();
});
