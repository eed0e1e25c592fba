import { expect, test } from "bun:test";
import { chooseContainerK0s, chooseVmK0s } from "./choose-k0s.ts";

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
