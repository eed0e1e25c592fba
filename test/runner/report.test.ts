import { describe, expect, test } from "bun:test";
import { parseTestFile } from "./files.ts";
import { parsePrerequisites } from "./needs.ts";
import { evaluateTestFile, parseJunitReport } from "./report.ts";

const XML = `<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="bun test" tests="5" assertions="2" failures="1" skipped="1" time="0.004">
  <testsuite name="x.test.ts" file="x.test.ts" tests="5">
    <testcase name="a [needs root]" classname="" time="0" file="x.test.ts" line="2" assertions="0">
      <skipped />
    </testcase>
    <testcase name="b" classname="" time="0.000027" file="x.test.ts" line="3" assertions="1" />
    <testcase name="c &lt;x&gt; &amp; &quot;q&quot;" classname="" time="0.0003" file="x.test.ts" line="4" assertions="1">
      <failure type="AssertionError" message="expect(received).toBe(expected)&#10;">AssertionError</failure>
    </testcase>
    <testsuite name="grp" file="x.test.ts" line="6">
      <testcase name="e" classname="grp" time="0.000005" file="x.test.ts" line="6" assertions="0" />
    </testsuite>
  </testsuite>
</testsuites>`;

const passingXml = XML.replaceAll(/<failure[\s\S]*?<\/failure>/g, "");
const ending = { exitCode: 0, isOverBudget: false, budgetSeconds: 90 } as const;
const never = (): boolean => false;

test("a report is counted test by test", () => {
  expect(parseJunitReport(XML)).toEqual({ passed: 2, failed: ['c <x> & "q"'], skipped: ["a [needs root]"] });
});

describe("a file fails", () => {
  test("when a test failed", () => {
    expect(evaluateTestFile({ ...ending, xml: XML, exitCode: 1 }, never)).toMatchObject({
      passed: 2,
      failed: 1,
      skipped: 1,
    });
  });
  test("when it exits 0 in the middle and leaves no report", () => {
    expect(evaluateTestFile(ending, never)).toMatchObject({
      failed: 1,
      problems: ["ended with 0 and without a report"],
    });
  });
  test("when every test passed but the exit code is not 0", () => {
    expect(evaluateTestFile({ ...ending, xml: passingXml, exitCode: 1 }, never).failed).toBe(1);
  });
  test("when it holds no test", () => {
    expect(evaluateTestFile({ ...ending, xml: "<testsuites></testsuites>" }, never).problems).toEqual([
      "holds no test",
    ]);
  });
  test("when it was over its budget", () => {
    expect(evaluateTestFile({ ...ending, exitCode: null, isOverBudget: true }, never).problems).toEqual([
      "over its budget of 90 s",
    ]);
  });
  test("when it skipped what this machine could have run", () => {
    expect(evaluateTestFile({ ...ending, xml: passingXml }, () => true)).toMatchObject({ failed: 1, skipped: 0 });
  });
  test("when it skipped a test without a reason", () => {
    expect(evaluateTestFile({ ...ending, xml: passingXml.replace(" [needs root]", "") }, never).failed).toBe(1);
  });
});

test("a file with a justified skip passes", () => {
  expect(evaluateTestFile({ ...ending, xml: passingXml }, never)).toEqual({
    passed: 3,
    failed: 0,
    skipped: 1,
    problems: [],
    reasons: ["a [needs root]"],
  });
});

test("parses prerequisites, classes and budgets from names and headers", () => {
  expect(parsePrerequisites("x [needs root, mdadm]")).toEqual(["root", "mdadm"]);
  expect(parsePrerequisites("x")).toBeUndefined();
  expect([
    parseTestFile("a/b.vm.test.ts", "").kind,
    parseTestFile("b.loop.test.ts", "").kind,
    parseTestFile("c.test.ts", "").kind,
  ]).toEqual(["vm", "loop", "fast"]);
  expect(parseTestFile("a.vm.test.ts", "// budget: 180 s\n").budgetSeconds).toBe(180);
  expect(parseTestFile("a.test.ts", "import x;\n").budgetSeconds).toBe(240);
});
