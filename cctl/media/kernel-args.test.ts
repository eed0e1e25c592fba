import { expect, test } from "bun:test";
import { validateMediaKernelArgs } from "./kernel-args.ts";

test("refuses a network argument that the image cannot parse, and shows the right form", () => {
  expect(validateMediaKernelArgs(["nosmt", "ip=198.51.100.4::198.51.100.1:24::eth0:static"])).toMatchObject({
    message: expect.stringMatching(/^kernel argument 2: ip= .*method/),
    hint: expect.stringContaining(":INTERFACE:none"),
  });
  expect(validateMediaKernelArgs(["bond=b0:eth0:mode=1", "ip=b0:dhcp"])).toBeUndefined();
});
