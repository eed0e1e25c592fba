/** A fake nft that keeps the one table under /run, so that it is lost at a reboot as the kernel's is. */
import type { FakeProgram } from "./fake-host-model.ts";

export const FAKE_NFT_TABLE = "/run/fake-nft-table";

const NO_SUCH_TABLE = { exitCode: 1, stderr: "Error: No such file or directory\n" };

export const fakeNft: FakeProgram = ({ argv, stdinText }, fake) => {
  const table = fake.text(FAKE_NFT_TABLE);
  if (argv[1] === "list") return table ?? NO_SUCH_TABLE;
  if (stdinText.startsWith("flush set")) return table?.includes("set recovery") === true ? "" : NO_SUCH_TABLE;
  const next = /^table inet corium \{.*/ms.exec(stdinText)?.[0];
  if (next !== undefined) fake.put(FAKE_NFT_TABLE, next);
  else if (table !== undefined) fake.drop(FAKE_NFT_TABLE);
  return "";
};
