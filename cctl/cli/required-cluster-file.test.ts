import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { runCctl } from "../../test/support/run-cctl.ts";

test.each(["apply", "shutdown", "render"])(
  "cluster %s without a file is a usage error with an example",
  async (verb) => {
    for (const flags of [[], ["--file", ""]]) {
      const { status, err } = await runCctl(fakeHost(), ["cluster", verb, ...flags]);
      expect(status).toBe(2);
      expect(err).toContain(`cluster ${verb} requires --file FILE\n  hint: e.g. cctl cluster ${verb} -f cluster.yaml`);
    }
  },
);
