/** What a node and cctl must agree on about an add-on's version. */

const EXACT_VERSION = /^v?(\d+\.\d+\.\d+(?:-[\w.-]+)?)(?:\+[\w.-]+)?$/;

export const isExactChartVersion = (version = ""): boolean => EXACT_VERSION.test(version);

/** Returns true if two exact versions differ. Only Helm can tell which version a range, or no version, stands for. */
export function isOtherChartVersion(wanted = "", installed = ""): boolean {
  const [a, b] = [wanted, installed].map((version) => EXACT_VERSION.exec(version)?.[1]);
  return a !== undefined && b !== undefined && a !== b;
}
