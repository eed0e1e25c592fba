import { expect, test } from "bun:test";
import { chooseContainerK0s, chooseProbeImageK0s, chooseVmK0s } from "./choose-k0s.ts";

test("returns the choice and the notices of the child process", async () => {
  const notices: string[] = [];
  const chosen = await chooseVmK0s({ given: undefined, memoryMiB: 100 }, (text) => void notices.push(text));
  expect(chosen.argv).toEqual(["--k0s", "sim"]);
  expect(notices).toEqual([expect.stringContaining("only 100 MiB are free")]);
});

test("throws the error of the child process", async () => {
  const failure = await chooseContainerK0s({ k0s: `${import.meta.dir}/absent` }, () => undefined).catch(String);
  expect(failure).toEndWith("absent: no such file");
});

test("explains the choice of k0s, and refuses an invalid one, before an image is built to test KVM", async () => {
  const notices: string[] = [];
  const choose = (given?: string) => chooseProbeImageK0s({ given, memoryMiB: 8192 }, (text) => void notices.push(text));
  expect((await choose()).argv).toEqual(["--k0s", "sim"]);
  expect(notices.at(-1)).toContain("rebuilt with the real k0s if KVM works");
  expect(await choose(`${import.meta.dir}/absent`).catch(String)).toEndWith("absent: no such file");
});
