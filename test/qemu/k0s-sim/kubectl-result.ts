/** The output and exit code of a simulated kubectl command. */
export interface SimKubectlResult {
  readonly out: string;
  readonly err: string;
  readonly exitCode: number;
}
