import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createBootstrapReporter } from "./reporter.ts";

test("does not repeat the 'warning:' prefix of a finding", async () => {
  const lines: string[] = [];
  const reporter = createBootstrapReporter(fakeHost().files, "/run/corium", "bootstrap", (line) => lines.push(line));
  reporter.warn("warning: role: little memory");
  reporter.warn("a note");
  await reporter.flush();
  expect(lines).toEqual(["warning: role: little memory", "warning: a note"]);
});
