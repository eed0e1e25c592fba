import { expect, test } from "bun:test";
import { buildNtpResponse } from "./ntp-server.ts";

function request(first: number): Uint8Array {
  const packet = new Uint8Array(48);
  packet[0] = first;
  packet.set([1, 2, 3, 4, 5, 6, 7, 8], 40);
  return packet;
}

test("responds with the time and echoes the client's timestamp", () => {
  const response = buildNtpResponse(request(0x23), 1_500) as Uint8Array;
  const view = new DataView(response.buffer);
  expect(response[0]).toBe(0x24);
  expect(response[1]).toBe(2);
  expect([...response.subarray(24, 32)]).toEqual([1, 2, 3, 4, 5, 6, 7, 8]);
  expect(view.getUint32(40)).toBe(2_208_988_801);
  expect(view.getUint32(44)).toBe(2 ** 31);
});

test("ignores packets that are not client requests", () => {
  expect(buildNtpResponse(request(0x24), 0)).toBeUndefined();
  expect(buildNtpResponse(request(0x0b), 0)).toBeUndefined();
  expect(buildNtpResponse(new Uint8Array(47).fill(0x23), 0)).toBeUndefined();
});
