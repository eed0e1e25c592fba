import { expect, test } from "bun:test";
import { parseDocument, type ParseDocumentOptions } from "../../config/load.ts";

/** A validation test case: its name, the document, and every expected finding as `code path`, in document order. */
export type RuleCase = readonly [shows: string, document: string, ...findings: string[]];

/**
 * Defines a test for each case. The document goes through the real parser, so the order of findings and the other
 * rules' findings are checked too.
 */
export function testRuleCases(cases: readonly RuleCase[], options: Partial<ParseDocumentOptions> = {}): void {
  test.each(cases.map(([shows, document, ...findings]) => [shows, document, findings] as const))(
    "%s",
    (_, document, findings) => {
      const parsed = parseDocument(document, { nowMs: Date.UTC(2027, 0, 1), ...options });
      expect(parsed.findings.map(({ code, path }) => `${code} ${path}`)).toEqual([...findings]);
    },
  );
}

/** Returns a stable by-id device path with the given name. */
export const diskByIdPath = (name: string): string => `/dev/disk/by-id/${name}`;

export const SAMPLE_WIREGUARD_KEY = "oaz/T6GntS+g8BFaovEUO64kxo89I2d5WO77wRV9RH4=";
export const OTHER_WIREGUARD_KEY = "aVJ0qmtkFBo4tQPAZLTkWcFqFBVc1LHdvAWqxGnYWT0=";
