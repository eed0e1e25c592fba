/** The output and exit code of a simulated kubectl command. */
export interface KubectlResult {
  readonly out: string;
  readonly err: string;
  readonly exitCode: number;
}
